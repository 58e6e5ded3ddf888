"""One claim or database of the table of recovery points: its state, and the text of its cells."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict, dataclass
from enum import Enum
from functools import cached_property
from typing import Any

from pytest_k8sha.core.durations import DAY, HOUR, MINUTE, text_of
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.results.recovery.rows import PointRow, RestoreRow, deciding_restore

UNKNOWN = "unknown"
MAX_PROOF_AGE = 365 * DAY
"""An older restore says nothing about today's backups. The continuity plan has the same limit for drills."""
LOST_WITH_CLUSTER = ("volume", "nothing")
"""The values of ``survives`` for a copy that is inside the cluster."""

_MINOR_CONTENT = {"replaceable": "replaceable", "unused": "unused", "backups": "holds backups"}
_SURVIVED_LOSS = {
    "region": "loss of the region",
    "cluster": "loss of the cluster",
    "volume": "loss of the volume, not of the cluster",
    "nothing": "no loss: it is lost with the data",
}


class DataState(Enum):
    """Each entry has exactly one, so that their counts add up. The worst comes first."""

    RESTORE_FAILED = "failed a real restore"
    NO_BACKUP = "without a backup"
    IN_CLUSTER = "lost with the cluster"
    OVERDUE = "without a recent backup"
    EXCEEDS_RPO = "older than the RPO"
    UNKNOWN = "unknown"
    BACKED_UP = "backed up"

    @property
    def code(self) -> str:
        """Its name in JSON, and the ``status`` of a recorded row."""
        return self.name.lower().replace("_", "-")

    @property
    def tone(self) -> Verdict:
        """The verdict whose colour it has."""
        tones = {DataState.UNKNOWN: Verdict.INCONCLUSIVE, DataState.BACKED_UP: Verdict.PASSED}
        return tones.get(self, Verdict.FAILED)


_BY_CODE = {state.code: state for state in DataState}


@dataclass(frozen=True)
class DataEntry:
    """A recovery point with the real restores of its data, oldest first. ``run`` recorded it, at the time ``now``."""

    cluster: str
    point: PointRow
    restores: Sequence[RestoreRow]
    run: str
    now: float

    @cached_property
    def _restores_by_claim(self) -> list[RestoreRow | None]:
        """What decides for each claim: its own restore, or that of the whole database."""
        return [
            deciding_restore(r for r in self.restores if r.data in {claim, *self.point.aliases})
            for claim in self.point.parts
        ]

    @cached_property
    def restore(self) -> RestoreRow | None:
        """The failure of any claim, or else the oldest pass if every claim has one."""
        decided = sorted(filter(None, self._restores_by_claim), key=lambda r: r.order)
        failed = [restore for restore in decided if restore.verdict is Verdict.FAILED]
        if failed:
            return failed[-1]
        return decided[0] if all(self._restores_by_claim) else None

    @cached_property
    def state(self) -> DataState:
        if self.restore and self.restore.verdict is Verdict.FAILED:
            return DataState.RESTORE_FAILED

        state = _BY_CODE.get(self.point.status, DataState.UNKNOWN)
        if state is not DataState.BACKED_UP or self.point.survives in {"region", "cluster"}:
            return state
        return (
            DataState.IN_CLUSTER if self.point.survives in LOST_WITH_CLUSTER else DataState.UNKNOWN
        )

    @property
    def was_restored(self) -> bool:
        return self.restore is not None and self.restore.verdict is Verdict.PASSED

    @property
    def is_proved(self) -> bool:
        """Whether a report may say "restores": a real restore passed, and the backups have not stopped since."""
        if not self.restore or not self.was_restored:
            return False
        if self.now - seconds_or_zero(self.restore.time) > MAX_PROOF_AGE:
            return False
        has_stopped = self.state in {DataState.NO_BACKUP, DataState.OVERDUE}
        return self.restore.run == self.run or not has_stopped

    @property
    def rank(self) -> tuple[bool, int, bool, float, str, str]:
        """Sorts the worst first. Data that commonly has no backup on purpose comes last."""
        is_minor = bool(self.remark) and self.state is not DataState.RESTORE_FAILED
        severity = list(DataState).index(self.state)
        is_files = self.point.content != "database"
        return is_minor, severity, is_files, -(self.point.age or 0), self.cluster, self.name

    @property
    def name(self) -> str:
        """The namespace and the name."""
        return self.point.data.rpartition(" ")[2]

    @property
    def remark(self) -> str:
        """Why the data may need no backup."""
        return _MINOR_CONTENT.get(self.point.content, "")

    @property
    def has_no_copy(self) -> bool:
        point = self.point
        # The claim of a backup store is lost with the cluster, and need not have a copy itself.
        is_lost = point.status in {DataState.NO_BACKUP.code, DataState.IN_CLUSTER.code}
        return is_lost and not point.saved_by and point.age is None

    @property
    def saved_by(self) -> str:
        return "nothing" if self.has_no_copy else self.point.saved_by or UNKNOWN

    @property
    def last_success(self) -> str:
        point = self.point
        if point.age is None:
            return "none" if point.status == DataState.OVERDUE.code else self._or_unknown("")

        text = f"{format_age(point.age)} ago"
        if point.is_continuous:
            text += ", and continuous archiving"
        if point.rpo is not None:
            text += f" (RPO {text_of(point.rpo)})"
        return text

    @property
    def store(self) -> str:
        return self._or_unknown(self.point.store)

    @property
    def survives(self) -> str:
        return self._or_unknown(_SURVIVED_LOSS.get(self.point.survives, ""))

    @property
    def restored(self) -> str:
        """The last real restore in a few words."""
        age = f" ({self.restore_age} ago)" if self.restore else ""
        return self.restore_result + age

    @property
    def restore_age(self) -> str:
        return format_age(self.now - seconds_or_zero(self.restore.time)) if self.restore else ""

    @property
    def restore_result(self) -> str:
        if self.restore:
            return "restores" if self.is_proved else str(self.restore.verdict)
        if any(self._restores_by_claim):
            return "some claims"
        if self.restores:
            return str(Verdict.INCONCLUSIVE)
        return "not verified" if self.point.last_restore else "no record"

    @property
    def restore_details(self) -> list[str]:
        """Describes the restore that decides, any later attempt, and one that only the backup tool reports."""
        shown = filter(None, [self.restore, *self.restores[-1:]])
        details = list(dict.fromkeys(map(str, shown)))
        if self.point.last_restore:
            details.append(
                f"{self.point.restored_by} ended at {self.point.last_restore}; k8sha has not checked its data"
            )
        return details

    def as_dict(self) -> dict[str, Any]:
        return {
            "cluster": self.cluster,
            **vars(self.point),
            "state": self.state.code,
            "is_proved": self.is_proved,
            "real_restore": asdict(self.restore) if self.restore else None,
        }

    def _or_unknown(self, text: str) -> str:
        return text or ("-" if self.has_no_copy else UNKNOWN)


def format_age(seconds: float) -> str:
    """Formats an age in one unit, for a narrow column: ``5 min``, ``26 h``, ``210 d``."""
    if seconds < 100 * MINUTE:
        return f"{max(0, seconds) / MINUTE:.0f} min"
    if seconds < 2 * DAY:
        return f"{seconds / HOUR:.0f} h"
    return f"{seconds / DAY:.0f} d"
