"""Records that a check or a drill step has really restored the data of a claim or a database.

Reports join these entries to the table of recovery points. Nothing else makes them say "restores".
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.timestamps import format_timestamp
from pytest_k8sha.core.verdicts.judge import add_table_rows

if TYPE_CHECKING:
    from pytest_k8sha.core.model import ObjectRef, Verdict
    from pytest_k8sha.core.verdicts.judge import Judge

TABLE = "real restores"
STEP_FIELD = "restores"


@dataclass(frozen=True)
class RealRestore:
    """An attempt to restore one piece of data from a backup that the user's own tools made.

    A restore of objects alone, or onto simulated nodes, brings back no data, and must not be recorded.
    """

    cluster: str
    """The run's name for the cluster that the data comes from, wherever it was restored."""
    data: ObjectRef
    """The original PersistentVolumeClaim. For a database: its operator's object, or else its workload."""
    verdict: Verdict
    """Passed only if the restored data was checked. Failed if the backup is at fault, and otherwise inconclusive."""
    method: str
    """The tool, such as ``Barman``."""
    backup: str = ""
    """The name of the backup."""
    reason: str = ""
    """Why it did not pass."""
    recovered_to: float | None = None
    """The point in time of the restored data, as Unix time."""
    rpo: float | None = None
    """The seconds of writes that a loss at the start of the restore would have cost."""
    duration: float | None = None
    """The seconds that the restore took."""
    time: float = field(default_factory=lambda: clock.epoch())
    """When the restore ended, as Unix time."""

    def as_row(self) -> dict[str, Any]:
        """Returns the form in which records store it."""
        return {
            "cluster": self.cluster,
            "kind": self.data.kind,
            "namespace": self.data.namespace,
            "name": self.data.name,
            "verdict": str(self.verdict),
            "time": _timestamp(self.time),
            "method": self.method,
            "backup": self.backup,
            "recovered_to": _timestamp(self.recovered_to),
            "rpo": _rounded(self.rpo),
            "duration": _rounded(self.duration),
            "reason": self.reason,
        }


def record(judge: Judge, restores: Iterable[RealRestore]) -> None:
    """Adds restores to the result of a check. They do not affect its verdict."""
    rows = [restore.as_row() for restore in restores]
    if rows:
        add_table_rows(judge, TABLE, rows)


def step_fields(restores: Iterable[RealRestore]) -> dict[str, Any]:
    """Returns the ``fields`` of the `StepOutcome` of a drill step that made these restores."""
    return {STEP_FIELD: tuple(restore.as_row() for restore in restores)}


def _timestamp(seconds: float | None) -> str:
    if seconds is None:
        return ""
    return format_timestamp(datetime.fromtimestamp(seconds, UTC))


def _rounded(seconds: float | None) -> float | None:
    return None if seconds is None else round(seconds, 3)
