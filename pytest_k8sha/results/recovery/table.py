"""The table of recovery points: each claim and database of a report with its real restores, the worst first."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.catalogue.check_index import check_with, prefixes_of
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.results.fields import read
from pytest_k8sha.results.labels import listed
from pytest_k8sha.results.not_checked.missing_rights import missing_right
from pytest_k8sha.results.recovery.entry import DataEntry, DataState
from pytest_k8sha.results.recovery.restore_log import earlier_restores
from pytest_k8sha.results.recovery.rows import POINTS, PointRow, RestoreRow
from pytest_k8sha.results.shared_values import shared

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel, Result


@dataclass(frozen=True)
class RecoveryTable:
    """It is false if there is nothing to show."""

    entries: list[DataEntry]
    unread_clusters: list[str]
    """The clusters whose claims could not be read, and so are not counted."""
    has_several_clusters: bool

    def __bool__(self) -> bool:
        return bool(self.entries or self.unread_clusters)

    @property
    def counts(self) -> dict[DataState, int]:
        counts = Counter(entry.state for entry in self.entries)
        return {state: counts[state] for state in DataState}

    @property
    def restored(self) -> int:
        """How many entries have passed their last real restore."""
        return sum(entry.was_restored for entry in self.entries)

    @property
    def summary(self) -> str:
        """Counts the entries by state. It always says how many are unknown."""
        sentences = []
        if self.entries:
            total = plural(len(self.entries), "claim or database", "claims and databases")
            counts = [
                f"{count:,} {state.value}"
                for state, count in self.counts.items()
                if count or state is DataState.UNKNOWN
            ]
            sentences.append(f"{total}: {', '.join(counts)}.")
            sentences.append(f"Restored for real: {self.restored:,}.")
        if self.unread_clusters:
            names = listed(self.unread_clusters, 2)
            sentences.append(f"The backups of {names} are unknown: they could not be checked.")
        return " ".join(sentences)

    def totals(self) -> dict[str, Any]:
        """Returns the numbers of `summary` as JSON data."""
        return {
            "total": len(self.entries),
            "counts": {state.code: count for state, count in self.counts.items()},
            "restored": self.restored,
            "unread_clusters": self.unread_clusters,
        }

    def as_dict(self) -> dict[str, Any]:
        return {**self.totals(), "rows": [entry.as_dict() for entry in self.entries]}


@shared
def recovery_table(model: ReportModel) -> RecoveryTable:
    """Returns the table of all clusters of a report."""
    coverage = check_with(Tag.BACKUP_COVERAGE)
    results = [result for result in model.results if result.check == coverage]
    results.sort(key=lambda result: result.started)

    misplaced = set(_workloads_with_data_outside_claims(model))

    # Runs with different filters can have the same data. The newest counts.
    entries: dict[tuple[str, str, str], DataEntry] = {}
    for result in results:
        uid = _cluster_uid(model, result)
        for entry in _entries(result, _restores_of_cluster(model, result, uid)):
            key = result.cluster, uid, entry.point.parts[0]
            is_misplaced = (result.cluster, entry.point.workload) in misplaced
            entries[key] = _with_unknown_backup(entry) if is_misplaced else entry

    unread = {result.cluster for result in results if _is_unread(result)}
    if results:
        checked = {result.cluster for result in results}
        unread |= {cluster.name for cluster in model.missing} - checked

    ranked = sorted(entries.values(), key=lambda entry: entry.rank)
    return RecoveryTable(ranked, sorted(unread), model.has_several_clusters)


def _workloads_with_data_outside_claims(model: ReportModel) -> Iterator[tuple[str, str]]:
    """Yields the cluster and the name of each workload whose data directory may not be on its claim."""
    for result in model.results:
        if result.check not in prefixes_of(Tag.DATA_DIRECTORY):
            continue

        for finding in result.with_verdict(Verdict.FAILED):
            # One finding has the codes of all errors of a pod template.
            if "data-not-on-claim" in finding.code.split(","):
                yield result.cluster, finding.subject


def _with_unknown_backup(entry: DataEntry) -> DataEntry:
    """A dump has the data wherever it is, and a copy of the claim does not. The row does not tell them apart."""
    if entry.state is not DataState.BACKED_UP:
        return entry

    reason = "its data directory may not be on its claim, and then only a dump has the data"
    point = replace(entry.point, status=DataState.UNKNOWN.code, reason=reason)
    return replace(entry, point=point)


def _is_unread(result: Result) -> bool:
    if result.tables.get(POINTS) or result.findings:
        return False
    return result.verdict is Verdict.INCONCLUSIVE or bool(missing_right(result))


def _cluster_uid(model: ReportModel, result: Result) -> str:
    """Returns the UID of the cluster of a result. Empty if the records do not determine it."""
    for run in model.runs:
        if run.id == result.run and run.uids.get(result.cluster):
            return run.uids[result.cluster]

    # A run does not keep the UID of a cluster that k8sha created.
    for cluster in model.clusters:
        if cluster.name == result.cluster and len(cluster.uids) == 1:
            return cluster.uids[0]
    return ""


def _restores_of_cluster(model: ReportModel, result: Result, uid: str) -> set[RestoreRow]:
    """Returns the restores of the data of a result's cluster. Across runs, its name does not identify it."""
    restores = set(earlier_restores(result.tables))
    if not model.verified:
        restores = {restore.from_changed_record() for restore in restores}

    for restore in model.restores:
        is_same_run = (restore.run, restore.cluster) == (result.run, result.cluster)
        if is_same_run or (uid and restore.cluster_uid == uid):
            restores.add(restore)
    return restores


def _entries(result: Result, restores: set[RestoreRow]) -> Iterator[DataEntry]:
    by_data = grouped((restore.data, restore) for restore in restores)
    now = seconds_or_zero(result.started)
    for row in result.tables.get(POINTS, ()):
        point = read(PointRow, row)
        same_name = [r for data in point.names for r in by_data.get(data, ())]

        # A claim that was created later has only the name of the one that was restored.
        created = seconds_or_zero(point.created)
        own = [r for r in same_name if r.run == result.run or seconds_or_zero(r.time) >= created]
        own.sort(key=lambda restore: (restore.order, restore.data, str(restore)))
        yield DataEntry(result.cluster, point, own, result.run, now)
