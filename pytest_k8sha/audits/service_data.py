"""The recovery points of each service on the last checked night, with the real restores of the period."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.results.recovery.entry import DataState
from pytest_k8sha.results.recovery.rows import deciding_restore
from pytest_k8sha.results.recovery.table import RecoveryTable, recovery_table

if TYPE_CHECKING:
    from collections.abc import Iterable

    from pytest_k8sha.drills.continuity.readiness import Readiness
    from pytest_k8sha.models.impact_analysis.bia import Service
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.recovery.entry import DataEntry
    from pytest_k8sha.results.recovery.rows import RestoreRow


@dataclass(frozen=True)
class ServiceData:
    """The claims and databases of a service, and the real restore that counts as its last one."""

    table: RecoveryTable
    last_restore: RestoreRow | None

    @property
    def lacks_backup(self) -> bool:
        return any(entry.state is not DataState.BACKED_UP for entry in self.table.entries)

    @property
    def backups(self) -> str:
        """Such as ``2 of 3 backed up``."""
        if not self.table.entries:
            return "no claim found"
        return f"{self.table.counts[DataState.BACKED_UP]} of {len(self.table.entries)} backed up"


def of_clusters(models: Iterable[ReportModel], restores: Sequence[RestoreRow]) -> RecoveryTable:
    """Returns one table for the reports of several clusters."""
    tables = [recovery_table(replace(model, restores=list(restores))) for model in models]
    entries = [entry for table in tables for entry in table.entries]
    entries.sort(key=lambda entry: entry.rank)
    unread = [name for table in tables for name in table.unread_clusters]
    return RecoveryTable(entries, unread, has_several_clusters=len(tables) > 1)


def of_service(
    service: Readiness, table: RecoveryTable, restores: Sequence[RestoreRow]
) -> ServiceData:
    """Selects the rows of a service. The restores of its drills count too, also of data that has no row."""
    entries = [entry for entry in table.entries if _belongs_to(entry, service.service)]

    run_ids: set[object] = set()
    for run in service.runs:
        lines = (line for record in run.records for line in record.lines)
        run_ids.update(line["data"].get("run") for line in lines if line["kind"] == "run.start")

    # A row can cite an earlier restore whose record the pack lacks.
    attested = set(restores)
    own = {restore for entry in entries for restore in entry.restores if restore in attested}
    own.update(restore for restore in restores if restore.run in run_ids)
    oldest_first = [restore for restore in restores if restore in own]
    return ServiceData(replace(table, entries=entries), deciding_restore(oldest_first))


def _belongs_to(entry: DataEntry, service: Service) -> bool:
    """Whether the service lists the workload. Without a list, its name is that of the workload or the namespace."""
    qualified_name = (entry.point.workload or entry.point.data).partition(" ")[2]
    names = {qualified_name, qualified_name.rpartition("/")[2]}
    if service.workloads:
        return not names.isdisjoint(service.workloads)
    return service.name in {*names, entry.point.namespace}
