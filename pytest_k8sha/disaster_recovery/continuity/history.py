"""The records that a team has kept: its drills, and the results of checks."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.disaster_recovery.continuity import drill_record

if TYPE_CHECKING:
    from datetime import date

DEFAULT = Path("k8sha-out")


@dataclass(frozen=True)
class History:
    """A set of records."""

    records: Sequence[hash_chain.RecordFile] = field(default_factory=list)

    @cached_property
    def drills(self) -> list[drill_record.DrillResult]:
        """The drills in the records, oldest first."""
        return drill_record.results(self.records)

    def at_heads(self, heads: Collection[str]) -> History:
        """Returns the records truncated at these head hashes."""
        return History(
            [
                replace(record, lines=record.lines[:length])
                for record in self.records
                for length, line in enumerate(record.lines, 1)
                if line["hash"] in heads
            ]
        )


def load(paths: Sequence[Path], today: date, checks: Iterable[str] = ()) -> History:
    """Reads the records up to ``today`` that contain a drill or one of the checks. Searches folders recursively, by
    default ``k8sha-out``. Raises `UsageError`."""
    markers = [b'"kind":"drill.', *(f'"check":{json.dumps(check)}'.encode() for check in checks)]
    files: set[Path] = set()
    for path in paths or filter(Path.is_dir, [DEFAULT]):
        if path.is_dir():
            files.update(file for file in path.rglob("record*.jsonl") if _mentions(file, markers))
        else:
            files.update(hash_chain.files(path))

    records = [record for record in map(hash_chain.read, sorted(files)) if record.lines]
    originals = {record.lines[0]["time"] for record in records if not _withheld(record)}
    records = [
        record
        for record in records
        if not (_withheld(record) and record.lines[0]["time"] in originals)
    ]
    return History([record for record in records if record.lines[0]["time"][:10] <= str(today)])


def _withheld(record: hash_chain.RecordFile) -> bool:
    """Whether the record is the pseudonymized copy from an evidence pack, which may be unpacked next to the
    original."""
    return "withheld" in record.lines[-1]["data"]


def _mentions(path: Path, markers: Sequence[bytes]) -> bool:
    """Searches the raw lines for the markers, to avoid parsing a year of nightly records."""
    return any(marker in line for line in hash_chain.raw_lines(path) for marker in markers)


def carried_out(drill: drill_record.DrillResult) -> bool:
    """Whether an unchanged record shows that the drill reached its end, or failed."""
    ended = drill.end.status == "completed" and drill.verdict is not Verdict.NOT_EVALUATED
    return drill.intact and (ended or drill.verdict is Verdict.FAILED)


def cluster_uids(drill: drill_record.DrillResult) -> frozenset[str]:
    """Returns the UIDs of the clusters that k8sha did not create. A rehearsal may name a local cluster after a
    production one."""
    existing = [facts for facts in drill.clusters.values() if facts.get("made") is False]
    return frozenset(str(facts["uid"]) for facts in existing if facts.get("uid"))


def outcome(drill: drill_record.DrillResult) -> str:
    """Returns a summary such as ``passed on 2026-03-10`` or ``inconclusive (aborted) on 2026-03-10``."""
    status = drill.end.status if drill.intact else "its record was changed"
    return f"{drill.verdict}{'' if status == 'completed' else f' ({status})'} on {drill.started.date()}"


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
