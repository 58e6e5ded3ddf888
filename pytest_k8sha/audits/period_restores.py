"""Finds the real restores of a period in the records of runs, nights and drills."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.drills.continuity.cluster_facts import is_test_cluster
from pytest_k8sha.results.fields import moment
from pytest_k8sha.results.merge import merge_files
from pytest_k8sha.results.model import WORST_FIRST
from pytest_k8sha.results.recovery.restore_log import restores_in
from pytest_k8sha.results.recovery.rows import RestoreRow, deciding_restore

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.drills.continuity.period import Period
    from pytest_k8sha.results.run_view import Digest


@dataclass
class PeriodRestores:
    """The restores of intact records. ``damaged`` has the other records with restores, with the reason."""

    records: dict[RestoreRow, Digest] = field(default_factory=dict)
    on_test_cluster: set[RestoreRow] = field(default_factory=set)
    damaged: dict[Path, str] = field(default_factory=dict)

    @property
    def rows(self) -> list[RestoreRow]:
        """Oldest first."""
        return sorted(self.records, key=lambda restore: restore.order)

    @property
    def still_failing(self) -> int:
        """The number of claims and databases whose last restore failed."""
        by_data = grouped(((r.cluster_uid or r.cluster, r.data), r) for r in self.records)
        last = filter(None, map(deciding_restore, by_data.values()))
        return sum(restore.verdict is Verdict.FAILED for restore in last)

    @property
    def answer(self) -> str:
        """Counts the restores by verdict. Empty if there is none."""
        if not self.records:
            return ""

        counts = Counter(restore.verdict for restore in self.records)
        parts = [f"{counts[verdict]} {verdict}" for verdict in WORST_FIRST if counts[verdict]]
        on_test = (
            f" ({len(self.on_test_cluster)} on a test cluster)" if self.on_test_cluster else ""
        )
        return f"{plural(len(self.records), 'real restore')} of data{on_test}: {', '.join(parts)}."


def load(
    sources: Iterable[Path], period: Period, untrusted: Collection[Path] = ()
) -> PeriodRestores:
    """Reads records, and those at any depth below folders, except the ``untrusted`` ones."""
    paths: set[Path] = set()
    for source in sources:
        paths.update(source.rglob("record*.jsonl") if source.is_dir() else [source])

    found = PeriodRestores()
    seen_runs: set[str] = set()
    for path in sorted(paths.difference(untrusted)):
        try:
            if not any(_is_in(period, restore) for restore in restores_in(path)):
                continue
            model = merge_files([path])
        except UsageError:
            continue  # the history of drills names the records that cannot be read

        digest = model.digests[0]
        if not digest.verified:
            found.damaged[path] = digest.problems[0]
            continue

        test_clusters = {c.name for c in model.clusters if is_test_cluster(c.facts)}
        for restore in model.restores:
            # A record can have copies, such as in the trials of a store.
            if _is_in(period, restore) and restore.run not in seen_runs:
                found.records[restore] = digest
                if restore.cluster in test_clusters:
                    found.on_test_cluster.add(restore)
        seen_runs.update(restore.run for restore in model.restores)
    return found


def _is_in(period: Period, restore: RestoreRow) -> bool:
    time = moment(restore.time)
    return time is not None and time.date() in period
