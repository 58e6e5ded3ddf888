"""What a drill writes to the hash-chained record, and the results of drills read from records.

A drill writes ``drill.start``, then ``drill.step``, ``drill.event`` and ``drill.objective`` as they happen, and
``drill.end``. Each line carries the id of the drill, so a resumed drill is one result even across runs and files.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from typing import Any, ClassVar, Literal

from pydantic import AwareDatetime, BaseModel, ConfigDict, TypeAdapter, ValidationError

from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.upgrade import drill_records
from pytest_k8sha.experiments.probes.interval import Interval

VERSION = 1
"""The format version of drill lines. Adding an optional field does not change it. Readers reject newer versions."""

Status = Literal["completed", "aborted", "recovered", "crashed"]
"""``recovered``: killed, then rolled back by ``k8sha recover``. ``crashed``: killed, or still running."""

EventKind = Literal[
    "fault",
    "alarm",
    "decision",
    "service back",
    "data complete",
    "fault removed",
    "abort",
    "resumed",
    "deviation",
]

AFTER_REMOVAL = "only after the drill removed the fault"
"""What a ``service back`` event says instead of a recovery time, if the service did not recover by itself."""

MEASURED_BY = {
    "probe.url": "requests to a URL",
    "probe.ready": "readiness of pods, not requests",
    "probe.api": "reads of the Kubernetes API",
    "ledger.url": "writes to a URL",
    "ledger.database": "writes to a database",
    "ledger.store": "writes to a temporary bucket",
    "ledger.storage_class": "writes to a new volume",
    "ledger.api": "writes of ConfigMaps",
}
"""What each kind of probe and ledger measures."""


class _Model(BaseModel):
    model_config = ConfigDict(frozen=True)


class Entry(_Model):
    """The data of one line."""

    line_kind: ClassVar[str]


class People(_Model):
    """The roles of a drill. Only these, `StepEntry.answered_by` and `DrillFinding.owner` hold names of people."""

    operator: str = ""
    witness: str = ""
    approver: str = ""
    owner: str = ""
    participants: tuple[str, ...] = ()


class DrillFinding(_Model):
    """Something to fix. ``subject`` is the same in each run that has the same finding."""

    subject: str
    text: str
    severity: Literal["low", "medium", "high", "critical"] = "medium"
    remedy: str = ""
    owner: str = ""
    due: date | None = None
    title: str = ""
    """What is to be done, without measurements. If it is empty, ``text`` is the title."""
    step: str = ""
    """For a finding that a person raised, the id of the manual step. Such a finding does not affect the verdict."""


class InputFile(_Model):
    """A file that a drill read. A relative ``path`` starts at the folder of the drill file.

    ``sha256`` is the digest of a ``plain`` file's bytes, or of a ``masked`` file's text without its secrets. A
    ``secret`` or ``unreadable`` file has none.
    """

    path: str
    purpose: str = ""
    sha256: str = ""
    kind: Literal["plain", "masked", "secret", "unreadable"] = "plain"


class StepEntry(Entry):
    """A step, written when it starts and again when it ends. ``id`` is its position: 2, or 2.1 in a parallel step.

    Times are seconds. ``details`` has the proof of a fault's effect, a backup's digest, the counts of a restore.
    """

    line_kind = "drill.step"
    id: str
    name: str
    kind: str
    phase: Literal["before", "steps", "after", "rollback"] = "steps"
    cluster: str = ""
    target: float | None = None
    started: AwareDatetime | None = None
    duration: float | None = None
    verdict: Verdict = Verdict.NOT_EVALUATED
    summary: str = ""
    question: str = ""
    answer: str = ""
    answered_by: str = ""
    answered_at: AwareDatetime | None = None
    details: dict[str, Any] = {}
    findings: tuple[DrillFinding, ...] = ()
    restores: tuple[dict[str, Any], ...] | None = None
    """The data that the step really restored; see `pytest_k8sha.experiments.backups.real_restores`."""


class Objective(Entry):
    """An objective with what was measured. ``lo`` is None without a measurement, ``hi`` also when it is unbounded."""

    line_kind = "drill.objective"
    name: str
    limit: float
    relation: str = "<="
    unit: str = "s"
    lo: float | None = None
    hi: float | None = None
    verdict: Verdict = Verdict.NOT_EVALUATED
    method: str = ""
    source: str = ""
    """What set the limit: ``bia`` or ``drill``. Empty if the record does not say."""
    source_file: str = ""
    bia_limit: float | None = None
    measured_by: str = ""
    """A key of `MEASURED_BY`. Empty if the record does not say."""

    @property
    def subject(self) -> str:
        """What was measured, as a phrase for a report. Empty if the record does not say."""
        return MEASURED_BY.get(self.measured_by, "")

    @property
    def is_of_service(self) -> bool:
        """False for an RPO from writes of ConfigMaps, which says nothing about the data of a service."""
        return not (self.name == "rpo" and self.measured_by == "ledger.api")

    @property
    def origin(self) -> str:
        """Where the limit comes from, as a phrase for a report."""
        if not self.source:
            return "unknown (not recorded)"
        if self.source == "bia":
            return f"the business impact analysis {self.source_file}"

        origin = f"the drill file {self.source_file}"
        if self.bia_limit is None:
            return origin
        return f"{origin} (the business impact analysis allows {self.bia_limit:.10g} {self.unit})"

    @property
    def measured(self) -> Interval | None:
        if self.lo is None:
            return None
        return Interval(self.lo, math.inf if self.hi is None else self.hi)


class Plan(Entry):
    """What the drill file declares. ``name`` stays the same between runs; ``digest`` is the file's SHA-256."""

    line_kind = "drill.start"
    version: int = VERSION
    name: str
    scenario: str = ""
    rationale: str = ""
    type: str = "functional"
    scheduled: str = ""
    service: str = ""
    scope: tuple[str, ...] = ()
    exclusions: tuple[str, ...] = ()
    people: People = People()
    clusters: tuple[str, ...] = ()
    impact: str = ""
    file: str = ""
    digest: str = ""
    tool_version: str = ""
    verifies: tuple[str, ...] = ()
    next_date: date | None = None
    retention: str = ""
    objectives: tuple[Objective, ...] = ()
    steps: tuple[StepEntry, ...] = ()
    inputs: tuple[InputFile, ...] | None = None
    """The other files that the drill read. None if the record does not say."""
    held_on: date | None = None
    """For a tabletop that was recorded afterwards, the day on which it was held."""
    held_for: float | None = None
    """How many seconds that tabletop took, if its file says so."""

    @property
    def is_discussion(self) -> bool:
        """Whether it is a tabletop that only asks questions, and so neither measures nor changes anything."""
        if self.type != "tabletop" or self.objectives or self.clusters:
            return False
        return all(step.kind == "manual" for step in self.steps)


class Event(Entry):
    """A point of the timeline."""

    line_kind = "drill.event"
    kind: EventKind
    time: AwareDatetime
    text: str = ""
    step: str = ""
    fault: str = ""
    """For ``service back``, the name of the fault that began the outage."""
    after_removal: bool | None = None
    """For ``service back``, whether the drill had to remove the fault first."""


class Attachment(_Model):
    """A file of the drill; ``path`` is relative to the folder of the record."""

    path: str
    sha256: str
    size: int
    description: str = ""


class Cause(_Model):
    """Something that was wrong while the service was down. ``reason`` is one word, such as ``Unschedulable``.
    ``cluster`` is empty in a drill with one cluster."""

    reason: str
    message: str
    subject: str = ""
    cluster: str = ""
    remedy: str = ""

    @property
    def title(self) -> str:
        if not self.cluster:
            return self.subject
        return f"{self.subject} on {self.cluster}"


class Diagnosis(_Model):
    """Why the service stayed down. ``time`` is when the causes were read, and None if they could not be read in time.
    ``symptom`` is what the probe and the ledger saw. ``unread`` is what could not be searched."""

    time: AwareDatetime | None = None
    symptom: str = ""
    causes: tuple[Cause, ...] = ()
    searched: tuple[str, ...] = ()
    unread: tuple[str, ...] = ()

    @property
    def absence(self) -> str:
        """Why there is no cause; empty if there is one."""
        if self.causes:
            return ""
        if self.time is None:
            return "No cause was captured: the outage or the fault ended before the search for one had finished."
        if not self.searched:
            return f"No cause was found: {'nothing could be read' if self.unread else 'the drill has no cluster'}."

        return f"No cause was found in {', '.join(self.searched)}."

    def lines(self, limit: int = 3) -> list[str]:
        """Returns the text for a terminal or a message, with at most ``limit`` causes."""
        lines = [self.absence, f"Seen: {self.symptom}" if self.absence and self.symptom else ""]
        for cause in self.causes[:limit]:
            lines += [
                f"{cause.title}: {cause.message}",
                f"  remedy: {cause.remedy}" if cause.remedy else "",
            ]

        lines.append(
            f"and {len(self.causes) - limit} more in the report" if len(self.causes) > limit else ""
        )
        lines.append(f"Not read: {'; '.join(self.unread[:limit])}" if self.unread else "")
        return ["why the service stayed down:", *(f"  {line}" for line in lines if line)]


class End(Entry):
    """How the drill ended. ``leftovers`` lists the changes that could not be rolled back. ``diagnosis`` is set if an
    outage kept the drill from passing."""

    line_kind = "drill.end"
    status: Status
    verdict: Verdict
    reason: str = ""
    findings: tuple[DrillFinding, ...] = ()
    attachments: tuple[Attachment, ...] = ()
    leftovers: tuple[str, ...] = ()
    diagnosis: Diagnosis | None = None

    @property
    def diagnosis_lines(self) -> list[str]:
        return self.diagnosis.lines() if self.diagnosis else []


CRASHED = End(
    status="crashed",
    verdict=Verdict.INCONCLUSIVE,
    reason="the drill was killed, or is still running",
)
_ENTRIES = {entry.line_kind: entry for entry in (Plan, StepEntry, Objective, Event, End)}
_TIME = TypeAdapter(AwareDatetime)


@dataclass
class DrillResult:
    """One run of a drill. Planned steps and objectives that were not reached are listed as not evaluated.

    ``clusters`` and ``checks`` are the data of the ``cluster`` and ``result`` lines written during the drill.
    For a tabletop that was recorded afterwards, ``started`` is the start of the day (UTC) on which it was held, and
    ``recorded_afterwards`` is when its record was written.
    """

    id: str
    plan: Plan
    started: datetime
    ended: datetime | None = None
    end: End = CRASHED
    steps: dict[str, StepEntry] = field(default_factory=dict)
    objectives: dict[str, Objective] = field(default_factory=dict)
    events: list[Event] = field(default_factory=list)
    clusters: dict[str, dict[str, Any]] = field(default_factory=dict)
    checks: list[dict[str, Any]] = field(default_factory=list)
    records: list[hash_chain.RecordFile] = field(default_factory=list)
    recorded_afterwards: datetime | None = None

    @classmethod
    def start(cls, drill_id: str, plan: Plan, written: datetime) -> DrillResult:
        """Returns the result of a drill whose record begins at the time ``written``."""
        # Whatever a record claims, a measurement has the date on which it was recorded.
        if plan.held_on is None or not plan.is_discussion:
            return cls(drill_id, plan, written)

        held = datetime.combine(plan.held_on, datetime.min.time(), UTC)
        if held > written + timedelta(days=1):  # in the future in every time zone
            return cls(drill_id, plan, written)

        return cls(drill_id, plan, held, recorded_afterwards=written)

    @property
    def duration(self) -> float | None:
        """How many seconds the drill took, or None if that is unknown."""
        if self.recorded_afterwards:
            return self.plan.held_for
        if self.ended is None:
            return None
        return (self.ended - self.started).total_seconds()

    @property
    def participants(self) -> list[str]:
        """The participants that the drill file lists, and everyone else without a role who answered a question."""
        people = self.plan.people
        participants = list(people.participants)
        roles = [people.operator, people.witness, people.approver, people.owner]

        for step in self.steps.values():
            is_known = any(same_person(step.answered_by, name) for name in roles + participants)
            if step.answered_by and not is_known:
                participants.append(step.answered_by)
        return participants

    @property
    def back_after_removal(self) -> list[Event]:
        """The ``service back`` events of the outages that lasted until the drill removed the fault."""
        return [event for event in self.timeline if event.after_removal]

    @property
    def intact(self) -> bool:
        """Whether the hash chains of all its records verify."""
        return all(record.intact for record in self.records)

    @property
    def verdict(self) -> Verdict:
        """The recorded verdict, except that a changed record never passes."""
        if self.end.verdict is Verdict.PASSED and not self.intact:
            return Verdict.INCONCLUSIVE
        return self.end.verdict

    @property
    def is_withheld(self) -> bool:
        """Whether it was read from a copy in which names and addresses are withheld."""
        return any("withheld" in record.lines[-1]["data"] for record in self.records)

    @property
    def resumed(self) -> bool:
        return any(event.kind == "resumed" for event in self.events)

    @property
    def timeline(self) -> list[Event]:
        return sorted(
            (event for event in self.events if event.kind != "deviation"),
            key=lambda event: event.time,
        )

    @property
    def deviations(self) -> list[Event]:
        """The deviations from the drill's plan."""
        return [event for event in self.events if event.kind in {"deviation", "abort", "resumed"}]

    def add(self, entry: Entry, time: datetime) -> None:
        """Applies one line of the record. A later line about a step or objective replaces the earlier one."""
        match entry:
            case Plan():
                self.steps = {step.id: step for step in entry.steps}
                self.objectives = {objective.name: objective for objective in entry.objectives}
            case StepEntry():
                self.steps[entry.id] = entry
            case Objective():
                self.objectives[entry.name] = entry
            case Event():
                self.events.append(entry)
            case End():
                self.end = entry
                self.ended = time


def same_person(name: str, other: str) -> bool:
    """Returns whether two names are equal apart from case and spacing."""
    return name.casefold().split() == other.casefold().split()


def line_data(drill: str, entry: Entry) -> dict[str, Any]:
    """Returns the data of a line of the drill with the id ``drill``."""
    return {"drill": drill, **entry.model_dump(mode="json", exclude_none=True)}


def append(record: hash_chain.Record, drill: str, entry: Entry) -> hash_chain.Line:
    """Writes one line of the drill with the id ``drill``."""
    return record.append(entry.line_kind, line_data(drill, entry))


def load(*paths: Path) -> list[DrillResult]:
    """Like `results`, for record files and folders that contain them."""
    return results(hash_chain.read(file) for path in paths for file in hash_chain.files(path))


def results(
    records: Iterable[hash_chain.RecordFile], errors: dict[Path, UsageError] | None = None
) -> list[DrillResult]:
    """Returns the drills in the records, oldest first. Duplicate lines count once.

    Raises `UsageError` for a drill line that is malformed or of a newer version. With ``errors``, such a line is
    skipped instead, and the first error of each record is stored there.
    """
    drills: dict[str, DrillResult] = {}
    hashes: set[str] = set()
    # Of two copies of one record, the longer one comes first, so that the drill cites the complete one.
    oldest_first = sorted(
        (r for r in records if r.lines), key=lambda r: (r.lines[0]["time"], -r.length)
    )
    for record in oldest_first:
        drill = None
        for line in record.lines:
            if line["hash"] in hashes:
                continue

            hashes.add(line["hash"])
            if line["kind"] in _ENTRIES:
                try:
                    drill = _add(drills, record, line)
                except UsageError as error:
                    if errors is None:
                        raise
                    errors.setdefault(record.path, error)
            elif line["kind"] == "run.start" or drill is None or drill.ended:
                drill = None
            elif line["kind"] == "cluster":
                drill.clusters[str(line["data"].get("name"))] = line["data"]
            elif line["kind"] == "result":
                drill.checks.append(line["data"])

    for drill in drills.values():
        _upgrade(drill)
    return sorted(drills.values(), key=lambda drill: drill.started)


def _upgrade(drill: DrillResult) -> None:
    """Applies `core.upgrade` to the objectives and events that were read."""
    for name, objective in drill.objectives.items():
        changes = drill_records.objective(vars(objective))
        drill.objectives[name] = objective.model_copy(update=changes)

    rto = drill.objectives.get("rto")
    is_unbounded = rto is not None and rto.lo is not None and rto.hi is None
    by_time = sorted(enumerate(drill.events), key=lambda pair: pair[1].time)
    stored = [vars(event) for _, event in by_time]
    upgrades = drill_records.timeline(stored, is_rto_unbounded=is_unbounded)
    for (position, event), changes in zip(by_time, upgrades, strict=True):
        drill.events[position] = event.model_copy(update=changes)


def _add(
    drills: dict[str, DrillResult], record: hash_chain.RecordFile, line: hash_chain.Line
) -> DrillResult:
    """Adds a drill line to its drill, and returns that drill. A ``drill.start`` line creates it."""
    data = line["data"]
    location = f"{record.path}:{line['seq'] + 1}"
    version = data.get("version")
    if isinstance(version, int) and version > VERSION:
        problem = f"{location}: the drill was recorded in format {version}; this release reads up to format {VERSION}"
        raise UsageError(problem, remedy="upgrade pytest-k8sha")

    try:
        entry = _ENTRIES[line["kind"]].model_validate(data)
        time = _TIME.validate_python(line["time"])
    except ValidationError as error:
        first = error.errors()[0]
        problem = f"{location}: malformed {line['kind']} line: {'.'.join(map(str, first['loc']))}: {first['msg']}"
        raise UsageError(problem, remedy=commands.command("k8sha verify {}", record.path)) from None

    drill_id = str(data.get("drill"))
    if isinstance(entry, Plan):
        drills.setdefault(drill_id, DrillResult.start(drill_id, entry, time))
    if drill_id not in drills:
        problem = f"{location}: the start of the drill is missing"
        raise UsageError(problem, value=drill_id, remedy="pass all records of the drill")

    drill = drills[drill_id]
    drill.add(entry, time)
    if all(other is not record for other in drill.records):
        drill.records.append(record)
    return drill
