"""The report of a drill: two pages to sign, and the appendices that they refer to."""

from __future__ import annotations

import math
import textwrap
from collections.abc import Callable, Iterable, Sequence
from datetime import UTC, datetime
from decimal import ROUND_CEILING, ROUND_FLOOR, Decimal
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import durations
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.safety.hash_chain import raw_lines
from pytest_k8sha.core.text import plural
from pytest_k8sha.drills import controls, drill_changes
from pytest_k8sha.drills.continuity import cluster_facts, drill_record
from pytest_k8sha.results import copies
from pytest_k8sha.results.html import rendering
from pytest_k8sha.results.merge import merge, recorded_result
from pytest_k8sha.results.model import WORST_FIRST, severity_rank

if TYPE_CHECKING:
    from pytest_k8sha.drills.continuity.drill_record import (
        DrillFinding,
        DrillResult,
        Event,
        Objective,
        StepEntry,
    )

TEMPLATES = Path(__file__).with_name("templates")
MILESTONES = ("fault", "alarm", "decision", "service back", "data complete")
OBJECTIVE_ROWS, EVENT_ROWS, STEP_ROWS = 6, 10, 14
"""The number of rows that fit on the two pages. The appendices list all rows."""
CAUSE_ROWS, ROWS_BESIDE_CAUSES = 3, 4
"""The number of causes on the first page, and of objectives and events that then still fit."""
DEVIATION_ROWS = 4
FINDING_ROWS = 4
"""The number of findings that always fit on the second page, with two lines each."""

# Low estimates of the characters in a printed line.
_PAGE_COLUMNS = 100
_FINDING_COLUMNS = 50
_OWNER_COLUMNS = 22
_AXIS_MARGIN = 12
_MARKER_WIDTH = 21
_STATUS = {
    "aborted": "The drill was aborted.",
    "recovered": "The drill was killed, and rolled back afterwards.",
    "crashed": "The record ends before the drill finished.",
}


def load(records: Sequence[Path]) -> DrillResult | None:
    """Returns the drill in the records, or None. Raises `UsageError` if they also contain other drills or runs."""
    without_drill = [path for path in records if not _has_drill(path)]
    if len(without_drill) == len(records) or not (drills := drill_record.load(*records)):
        return None
    if len(drills) > 1 or any(path.stat().st_size for path in without_drill):
        raise UsageError(
            "the records hold a drill and other runs, and the report of a drill is about that drill alone",
            value=", ".join(map(str, records)),
            remedy="give the folder of one drill; --compare takes an earlier one",
        )
    return drills[0]


def _has_drill(path: Path) -> bool:
    """Whether a record has a line about a drill. Searches the bytes, so that other records are not parsed."""
    return any(b'"kind":"drill.' in line for line in raw_lines(path))


def render(
    drill: DrillResult,
    *,
    earlier: DrillResult | None = None,
    mapping: controls.ControlMapping | None = None,
    notes: Iterable[str] = (),
) -> str:
    """Returns the report as HTML. ``earlier`` is a drill to compare with. ``notes`` appear next to the attachments."""
    return rendering.document(
        rendering.template("drill.html.j2", TEMPLATES),
        f"{drill.id} · record {drill.records[-1].head}",
        drill=drill,
        plan=drill.plan,
        report=DrillReport(drill),
        earlier=earlier,
        changes=drill_changes.compare(earlier, drill) if earlier else None,
        mapping=mapping or controls.load(),
        notes=list(notes),
    )


def write(drill: DrillResult, folder: Path) -> Path:
    """Writes ``folder/index.html``. Raises `EnvironmentFailure`."""
    return rendering.write(render(drill), folder)


class DrillReport:
    """The template data for a drill. If the rows do not fit on the two pages, passed rows are dropped first."""

    def __init__(self, drill: DrillResult) -> None:
        self.drill = drill
        self.model = merge(drill.records)
        self.timeline = list(enumerate(drill.timeline, start=1))
        self.fault = next((event for _, event in self.timeline if event.kind == "fault"), None)
        recorded = {event.kind for _, event in self.timeline}
        expected = ("alarm", "decision") if drill.plan.is_discussion else MILESTONES
        self.unrecorded = [kind for kind in expected if kind not in recorded]

        self.diagnosis = drill.end.diagnosis
        self.causes = self.diagnosis.causes[:CAUSE_ROWS] if self.diagnosis else ()
        rto = drill.objectives.get("rto")
        self.explains_outage = bool(self.diagnosis or (rto and rto.verdict is Verdict.FAILED))

        self.milestones = self._select_milestones()
        self.objectives = self._select_objectives()
        self.steps = self._select_steps()
        self.findings = sorted(drill.end.findings, key=lambda f: -severity_rank(f.severity))

        started = drill.started.isoformat()
        self.checks = [recorded_result(data, started, drill.id) for data in drill.checks]
        self.checks.sort(key=lambda result: _urgency(result.verdict))

        self.deviations = [f"Not rolled back: {leftover}" for leftover in drill.end.leftovers]
        for event in drill.deviations:
            self.deviations.append(f"{self.clock(event.time)} · {event.text or event.kind}")

        self.first_deviations = self.deviations[:DEVIATION_ROWS]
        self.full_findings = self._select_full_findings()
        self.first_findings = self.full_findings or self.findings[:FINDING_ROWS]
        self.missed = [row for row in drill.objectives.values() if row.verdict is Verdict.FAILED]

    def _select_full_findings(self) -> list[DrillFinding]:
        """Returns the findings that fit on the second page in full, in the room that the other tables leave."""
        room = 2.0 * FINDING_ROWS
        room += 1.3 * (STEP_ROWS - len(self.steps))  # a row has a line and its padding
        room += 2 * (DEVIATION_ROWS - len(self.first_deviations))

        findings = []
        for finding in self.findings:
            text = _lines(finding.text, _FINDING_COLUMNS) + _lines(finding.remedy, _FINDING_COLUMNS)
            room -= max(text, _lines(finding.owner, _OWNER_COLUMNS)) + 0.5
            if room < 0:
                break
            findings.append(finding)
        return findings

    @property
    def reason_fits(self) -> bool:
        """Whether the first page has room for the whole reason of the verdict: three lines, and its unused rows."""
        rows = OBJECTIVE_ROWS + EVENT_ROWS
        used = len(self.objectives) + 2 * len(self.milestones)
        if self.explains_outage:
            rows = 2 * ROWS_BESIDE_CAUSES + 1 + 2 * CAUSE_ROWS
            used = len(self.objectives) + len(self.milestones) + 2 * max(len(self.causes), 1)
            if self.causes and _lines(self.causes[0].remedy, _PAGE_COLUMNS) > 2:
                used += 2  # the page gives a long remedy two more lines

        return _lines(self.drill.end.reason, _PAGE_COLUMNS) <= 3 + rows - used

    @property
    def sources(self) -> str:
        """Where the objectives come from, such as ``RTO, RPO: the business impact analysis bia.yaml``."""
        by_origin: dict[str, list[str]] = {}
        for objective in self.drill.objectives.values():
            by_origin.setdefault(objective.origin, []).append(self.label(objective))
        return "; ".join(f"{', '.join(names)}: {origin}" for origin, names in by_origin.items())

    @property
    def duration(self) -> str:
        if self.drill.duration is not None:
            return durations.format_duration(self.drill.duration)
        return "not stated" if self.drill.recorded_afterwards else "no end recorded"

    @staticmethod
    def date(drill: DrillResult) -> str:
        """Formats when a drill took place. A tabletop that was recorded afterwards has no time of day."""
        if drill.recorded_afterwards:
            return str(drill.started.date())
        return rendering.when(drill.started.isoformat())

    def other_run(self, other: DrillResult) -> str:
        """Names the run that this one is compared with, and says so if the two were given in the wrong order."""
        order = ", which is the later run" if other.started > self.drill.started else ""
        return f"{other.plan.name} of {self.date(other)} ({other.verdict}){order}"

    def _select_milestones(self) -> list[tuple[int, Event]]:
        """Prefers the first event of each kind, and then the last."""
        # Later items overwrite earlier ones, so the reversed timeline leaves the first number of each kind.
        firsts = {event.kind: number for number, event in reversed(self.timeline)}
        lasts = {event.kind: number for number, event in self.timeline}

        def priority(row: tuple[int, Event]) -> tuple[bool, bool]:
            number, event = row
            return number != firsts[event.kind], number != lasts[event.kind]

        limit = ROWS_BESIDE_CAUSES + 1 if self.explains_outage else EVENT_ROWS
        return _select(self.timeline, limit, priority)

    def _select_objectives(self) -> list[Objective]:
        limit = ROWS_BESIDE_CAUSES if self.explains_outage else OBJECTIVE_ROWS
        return _select(self.drill.objectives.values(), limit, lambda row: _urgency(row.verdict))

    def _select_steps(self) -> list[StepEntry]:
        """Prefers failed and inconclusive steps, then late ones, then those of the main phase."""

        def priority(step: StepEntry) -> tuple[int, bool, bool]:
            return min(_urgency(step.verdict), 2), not self.late(step), step.phase != "steps"

        steps = [s for s in self.drill.steps.values() if s.started or s.phase != "rollback"]
        return _select(steps, STEP_ROWS, priority)

    @property
    def headline(self) -> str:
        """The verdict and the objectives that were met, such as ``Passed: 2 of 2 objectives met``."""
        verdict = str(self.drill.verdict).capitalize()
        objectives = self.drill.objectives.values()
        if not self.drill.intact:
            return verdict

        findings = ""
        if self.findings and self.drill.verdict is Verdict.PASSED:
            findings = f", with {plural(len(self.findings), 'finding')}"
        if not objectives:
            return f"{verdict}{findings}"

        met = sum(objective.verdict is Verdict.PASSED for objective in objectives)
        # A drill can meet all of its objectives and still not pass: "Failed, with 2 of 2 objectives met".
        despite_objectives = met == len(objectives) and self.drill.verdict is not Verdict.PASSED
        link = ", with" if despite_objectives else ":"
        return f"{verdict}{link} {met} of {plural(len(objectives), 'objective')} met{findings}"

    @cached_property
    def warnings(self) -> list[str]:
        """What a reader must know before relying on the result."""
        drill = self.drill
        warnings = []
        if not drill.intact:
            warnings.append(
                "The record was changed after it was written: do not use this report as evidence."
            )
        if drill.end.status in _STATUS:
            warnings.append(_STATUS[drill.end.status])
        if any(map(copies.is_twin, drill.clusters.values())):
            warnings.append("The drill ran on a copy, not on the cluster itself.")
        elif "simulated" in map(cluster_facts.nodes_of, drill.clusters.values()):
            warnings.append("The nodes were simulated, so no container ran.")
        if drill.resumed:
            warnings.append("The drill was interrupted and resumed.")
        if drill.end.leftovers:
            warnings.append("Not every change was rolled back.")
        if drill.plan.type == "tabletop":
            warnings.append("This was a tabletop exercise.")
        if drill.recorded_afterwards:
            written = drill.recorded_afterwards.date()
            warnings.append(
                f"It was recorded afterwards, on {written}. The operator states that it was held on {self.date(drill)}."
            )
        if drill.back_after_removal:
            warnings.append(f"The service came back {drill_record.AFTER_REMOVAL}.")
        if drill.is_withheld:
            warnings.append("Names and addresses are withheld in this copy.")
        return warnings

    @property
    def clusters(self) -> str:
        """Describes each cluster, so that a rehearsal is not mistaken for a production drill."""
        descriptions = []
        for name in dict.fromkeys([*self.drill.plan.clusters, *self.drill.clusters]):
            facts = self.drill.clusters.get(name, {})
            parts = [str(facts[key]) for key in ("provider", "version") if facts.get(key)]
            if facts.get("made"):
                parts.append("created for testing")
            elif cluster_facts.is_test_cluster(facts):
                parts.append("test cluster")
            nodes = cluster_facts.nodes_of(facts)
            if nodes in {"simulated", "mixed"}:
                parts.append("simulated nodes" if nodes == "simulated" else "some simulated nodes")
            descriptions.append(f"{name} ({', '.join(parts) or 'not described'})")
        return "; ".join(descriptions)

    def markers_on(self, width: int) -> list[tuple[int, float, float]]:
        """For each milestone: its number, its position on an axis, and a position where its label overlaps no
        other."""
        markers = []
        label_x = -math.inf
        for index, (number, event) in enumerate(self.milestones, start=1):
            # Leave room on the right for the labels that follow.
            rightmost = width - _AXIS_MARGIN - _MARKER_WIDTH * (len(self.milestones) - index)
            label_x = min(max(self._x(event, width), label_x + _MARKER_WIDTH), rightmost)
            markers.append((number, self._x(event, width), label_x))
        return markers

    def outages_on(self, width: int) -> list[tuple[float, float]]:
        """The spans of an axis from a fault to the next ``service back``, or to its end if the service stayed down."""
        spans = []
        fault = None
        for _, event in self.timeline:
            if event.kind == "fault" and fault is None:
                fault = event
            elif event.kind == "service back" and fault is not None:
                spans.append((self._x(fault, width), self._x(event, width)))
                fault = None

        if fault and self.diagnosis and not spans:
            spans.append((self._x(fault, width), width - _AXIS_MARGIN))
        return spans

    def _x(self, event: Event, width: int) -> float:
        """Returns the position of an event on an axis that reaches from the first event to the last."""
        _, first_event = self.timeline[0]
        _, last_event = self.timeline[-1]
        first = first_event.time
        last = last_event.time
        share = (event.time - first) / (last - first) if last > first else 0
        return round(_AXIS_MARGIN + share * (width - 2 * _AXIS_MARGIN), 1)

    def offset(self, time: datetime) -> str:
        """Formats a time relative to the first fault, or to the start of a drill without one."""
        seconds = (time - (self.fault.time if self.fault else self.drill.started)).total_seconds()
        if not seconds:
            return "0"
        return f"{'-' if seconds < 0 else '+'}{durations.format_duration(abs(seconds))}"

    @staticmethod
    def clock(time: datetime) -> str:
        return time.astimezone(UTC).strftime("%H:%M:%S")

    @staticmethod
    def late(step: StepEntry) -> bool:
        """Whether a step took longer than its target."""
        return step.target is not None and step.duration is not None and step.duration > step.target

    @staticmethod
    def label(objective: Objective) -> str:
        if objective.name in {"rto", "rpo"}:
            return objective.name.upper()
        return objective.name.replace("_", " ")

    @staticmethod
    def target(objective: Objective) -> str:
        relation = {"<=": "≤", ">=": "≥"}.get(objective.relation, objective.relation)
        return f"{relation} {objective.limit:.10g} {objective.unit}"

    @staticmethod
    def measured(objective: Objective) -> str:
        """The interval, rounded outwards, so that it still holds the true value."""
        if objective.lo is None:
            return "not measured"
        return f"[{_bound(objective.lo, ROUND_FLOOR)}, {_bound(objective.hi, ROUND_CEILING)}] {objective.unit}"

    @staticmethod
    def gauge(objective: Objective) -> tuple[float, ...]:
        """The positions of lo, hi and the limit on a bar of 220 units; empty without a measurement."""
        if objective.lo is None:
            return ()
        values = (objective.lo, math.inf if objective.hi is None else objective.hi, objective.limit)
        scale = max(filter(math.isfinite, values), default=0) or 1
        return tuple(round(min(max(value / scale * 200, 1), 220), 1) for value in values)

    @classmethod
    def prose(cls, value: Any) -> str:
        """Formats the details of a step as text instead of JSON."""
        if isinstance(value, dict):
            return cls._mapping_prose(value)
        if isinstance(value, list):
            separator = "\n" if value and isinstance(value[0], dict) else "; "
            return separator.join(map(cls.prose, value))
        if isinstance(value, bool):
            return "yes" if value else "no"
        if isinstance(value, float):
            return str(round(value, 4))
        return "" if value is None else str(value)

    @classmethod
    def _mapping_prose(cls, mapping: dict[str, Any]) -> str:
        if {"phase", "ended", "ok", "said"} <= mapping.keys():  # a phase of an experiment
            outcome = "" if mapping["ok"] else ", failed"
            text = f"{mapping['phase']} (until {mapping['ended']} s{outcome}): {mapping['said']}"
            return text.removesuffix(": ")

        parts = []
        for key, value in mapping.items():
            text = cls.prose(value)
            if text:
                is_nested = isinstance(value, dict | list)
                parts.append(f"{key} ({text})" if is_nested else f"{key}: {text}")
        return ", ".join(parts)


def _lines(text: str, columns: int) -> int:
    """Estimates the printed lines of a text. Capitals and characters outside ASCII count twice."""
    widened = "".join(char * 2 if char.isupper() or not char.isascii() else char for char in text)
    return len(textwrap.wrap(widened, columns))


def _urgency(verdict: Verdict) -> int:
    """Returns a sort key: failed, inconclusive, not evaluated, and passed last."""
    if verdict is Verdict.PASSED:
        return len(WORST_FIRST)
    return WORST_FIRST.index(verdict)


def _select[Row](rows: Iterable[Row], limit: int, priority: Callable[[Row], Any]) -> list[Row]:
    """Returns the ``limit`` rows that sort first by ``priority``, in their original order."""
    chosen = sorted(enumerate(rows), key=lambda pair: priority(pair[1]))[:limit]
    return [row for _, row in sorted(chosen, key=lambda pair: pair[0])]


def _bound(value: float | None, rounding: str) -> str:
    """Formats one end of an interval with at most three decimals, rounded in the given direction."""
    if value is None or not math.isfinite(value):
        return "unbounded"
    thousandths = (Decimal(repr(value)) * 1000).to_integral_value(rounding)
    return f"{(thousandths / 1000).normalize():f}"
