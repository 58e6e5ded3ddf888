"""The records that a team has kept: its drills, and the results of checks."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.text import plural
from pytest_k8sha.drills.continuity import drill_copy, drill_record
from pytest_k8sha.drills.continuity.cluster_facts import is_test_cluster
from pytest_k8sha.drills.continuity.index import drills, reader

if TYPE_CHECKING:
    from datetime import date

DEFAULT = Path("k8sha-out")
_UNLISTED = hash_chain.Problem(0, "unlisted", "the index of its store does not have its digest")
# Beside a verdict, "recovered" and "crashed" would read as the state of the service.
_STATUS_REMARKS = {"recovered": "killed, then rolled back", "crashed": "did not finish"}


@dataclass(frozen=True)
class History:
    """A set of records."""

    records: Sequence[hash_chain.RecordFile] = field(default_factory=list)
    unreadable: Mapping[Path, str] = field(default_factory=dict)
    """The records of drills that are missing or cannot be read at all, with the reason."""
    index: drills.DrillIndex = field(default_factory=drills.DrillIndex, kw_only=True)

    @cached_property
    def drills(self) -> list[drill_record.DrillResult]:
        """The drills in the records, oldest first."""
        return drill_record.results(self.records, errors={})

    @property
    def damaged(self) -> dict[Path, str]:
        """The records that were changed, are missing or cannot be read, with the reason."""
        changed = {
            record.path: str(record.problems[0]) for record in self.records if not record.intact
        }
        return {**changed, **self.unreadable}

    def until(self, day: date) -> History:
        """Returns the records up to a day. A tabletop counts from the day on which it was held."""
        drills = [drill for drill in self.drills if drill.started.date() <= day]
        held = {drill.records[0].path for drill in drills}

        records = []
        for record in self.records:
            # The time of the first line may be what is damaged.
            earliest = min(line["time"] for line in record.lines)
            listed = self.index.listed.get(record.path)
            is_listed_by_then = listed is not None and listed.day <= day
            if record.path in held or is_listed_by_then or earliest[:10] <= str(day):
                records.append(record)

        later = {path for path, run in self.index.missing.items() if run.day > day}
        unreadable = {path: text for path, text in self.unreadable.items() if path not in later}
        return History(records, unreadable, index=self.index)

    def without_unlisted_passes(self) -> History:
        """Returns the history in which a run proves nothing if its index lacks the digest of its record."""
        records = []
        for record in self.records:
            has_verdict = any(line["kind"] == "drill.end" for line in record.lines)
            if has_verdict and record.intact and record.path in self.index.unlisted:
                records.append(replace(record, problems=[_UNLISTED]))
            else:
                records.append(record)
        return History(records, self.unreadable, index=self.index)

    def at_heads(self, heads: Collection[str]) -> History:
        """Returns the records truncated at these head hashes."""
        truncated = []
        for record in self.records:
            for length, line in enumerate(record.lines, 1):
                if line["hash"] in heads:
                    truncated.append(replace(record, lines=record.lines[:length]))
        return History(truncated)


def load(paths: Sequence[Path], today: date, checks: Iterable[str] = ()) -> History:
    """Reads the records up to ``today`` that contain a drill or one of the checks. Searches folders recursively, by
    default ``k8sha-out``, and compares the drills with the indexes in them. Raises `UsageError`."""
    markers = [b'"kind":"drill.', *(f'"check":{json.dumps(check)}'.encode() for check in checks)]
    files: set[Path] = set()
    unreadable: dict[Path, str] = {}
    paths = paths or list(filter(Path.is_dir, [DEFAULT]))
    for path in paths:
        if path.is_dir():
            files.update(
                file for file in path.rglob("record*.jsonl") if _is_relevant(file, markers)
            )
            unreadable.update(
                dict.fromkeys(_missing(path), "the folder has a drill's files, but no record")
            )
        else:
            files.update(hash_chain.files(path))

    records = _read(sorted(files), unreadable)
    originals = {record.lines[0]["time"] for record in records if not _withheld(record)}
    records = [
        record
        for record in records
        if not (_withheld(record) and record.lines[0]["time"] in originals)
    ]

    records, index = drills.compare(records, reader.find(filter(Path.is_dir, paths)))
    for path in index.missing:
        reason = drills.REPLACED.message if path.exists() else drills.GONE
        unreadable.setdefault(path, reason)
    return History(records, unreadable, index=index).until(today)


def _read(paths: Iterable[Path], unreadable: dict[Path, str]) -> list[hash_chain.RecordFile]:
    """Returns the records that can be read at least in part, and adds the others to ``unreadable``."""
    records = {}
    for path in paths:
        try:
            record = hash_chain.read(path)
        except UsageError as error:
            unreadable[path] = error.problem
            continue

        if record.lines:
            records[path] = record
        else:
            unreadable[path] = "it has no complete line"

    # A changed record never passes. An intact one could pass without its unreadable line, so it is not used.
    errors: dict[Path, UsageError] = {}
    drill_record.results(records.values(), errors)
    for path, cause in errors.items():
        if records[path].intact:
            unreadable[path] = str(cause)
            del records[path]
    return list(records.values())


def _missing(folder: Path) -> list[Path]:
    """Returns the records that are missing from the folders of drills."""
    missing = []
    for copy in sorted(folder.rglob(drill_copy.FILE)):
        # An unpacked evidence pack keeps the copy apart from its record.
        if copy.parent.name != "attachments" and not any(copy.parent.glob("record*.jsonl")):
            missing.append(copy.with_name("record.jsonl"))
    return missing


def _withheld(record: hash_chain.RecordFile) -> bool:
    """Whether the record is the pseudonymized copy from an evidence pack, which may be unpacked next to the
    original."""
    return "withheld" in record.lines[-1]["data"]


def _is_relevant(path: Path, markers: Sequence[bytes]) -> bool:
    """Whether a record may have a drill or a check. Searches the raw lines, to avoid parsing a year of nights."""
    if path.with_name(drill_copy.FILE).exists():
        return True

    try:
        return any(marker in line for line in hash_chain.raw_lines(path) for marker in markers)
    except UsageError:
        return True  # so that it is named as unreadable


def carried_out(drill: drill_record.DrillResult) -> bool:
    """Whether an unchanged record shows that the drill reached its end, or failed."""
    ended = drill.end.status == "completed" and drill.verdict is not Verdict.NOT_EVALUATED
    return drill.intact and (ended or drill.verdict is Verdict.FAILED)


def cluster_uids(drill: drill_record.DrillResult) -> frozenset[str]:
    """Returns the UIDs of the clusters that k8sha did not create. A rehearsal may name a local cluster after a
    production one."""
    existing = [facts for facts in drill.clusters.values() if facts.get("made") is False]
    return frozenset(str(facts["uid"]) for facts in existing if facts.get("uid"))


def on_test_cluster(drill: drill_record.DrillResult) -> bool:
    """Whether any cluster of the drill was a test cluster."""
    return any(map(is_test_cluster, drill.clusters.values()))


def on_cluster_in_use(drill: drill_record.DrillResult) -> bool:
    """Whether the drill ran only on existing clusters that are not test clusters. A tabletop runs on none."""
    if drill.plan.type == "tabletop" or on_test_cluster(drill):
        return False
    return bool(cluster_uids(drill))


def is_unlisted(drill: drill_record.DrillResult) -> bool:
    """Whether a run proves nothing because its index lacks the digest of its record."""
    return any(_UNLISTED in record.problems for record in drill.records)


def is_backdated(drill: drill_record.DrillResult) -> bool:
    """Whether a run proves nothing because its index shows that it started later than its record says."""
    return any(drills.BACKDATED in record.problems for record in drill.records)


def remarks(drill: drill_record.DrillResult) -> list[str]:
    """Returns what qualifies the verdict of a run, such as ``aborted``."""
    if is_unlisted(drill):
        return ["not in the index"]
    if is_backdated(drill):
        return ["its clock was set back"]
    if not drill.intact:
        return ["its record was changed"]

    texts: list[str] = []
    if drill.end.status != "completed":
        texts.append(_STATUS_REMARKS.get(drill.end.status, drill.end.status))
    if drill.verdict is Verdict.PASSED and drill.end.findings:
        count = len(drill.end.findings)
        texts.append(plural(count, "finding"))
    if drill.recorded_afterwards:
        texts.append(f"recorded afterwards, on {drill.recorded_afterwards.date()}")
    return texts


def result_label(drill: drill_record.DrillResult) -> str:
    """Returns the word for a run's result. A tabletop tests nothing, so it is ``held`` instead of ``passed``."""
    if not drill.intact:
        return "not proved"
    if drill.plan.type == "tabletop" and drill.verdict is Verdict.PASSED:
        return "held"
    return str(drill.verdict)


def outcome(drill: drill_record.DrillResult) -> str:
    """Returns a summary such as ``passed on 2026-03-10`` or ``inconclusive (aborted) on 2026-03-10``."""
    result = result_label(drill)
    day = drill.started.date()

    notes = remarks(drill)
    # After a failure in production, a bare "passed" would read as its correction.
    if result == Verdict.PASSED and on_test_cluster(drill):
        notes.append("test cluster")

    details = "; ".join(notes)
    if not details:
        return f"{result} on {day}"
    if drill.verdict is Verdict.PASSED:
        return f"{result} on {day} ({details})"
    return f"{result} ({details}) on {day}"


def against(objective: drill_record.Objective | None, limit: float) -> Verdict:
    """Evaluates a drill's measurement against a limit, which may differ from the drill's own."""
    if objective is None:
        return Verdict.NOT_EVALUATED
    if limit == objective.limit or objective.verdict not in {Verdict.PASSED, Verdict.FAILED}:
        return objective.verdict

    measured = objective.measured
    if measured is None:
        return Verdict.INCONCLUSIVE

    upper = objective.relation.startswith("<")
    within = [end <= limit if upper else end >= limit for end in (measured.lo, measured.hi)]
    if all(within):
        return Verdict.PASSED

    return Verdict.INCONCLUSIVE if any(within) else Verdict.FAILED
