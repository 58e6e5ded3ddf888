"""The recovery point of each claim and database, as the rows that RST-COV-001 records."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.disaster_recovery.backup.coverage.claims import Content
from pytest_k8sha.disaster_recovery.backup.coverage.tools import Coverage, State

if TYPE_CHECKING:
    from pytest_k8sha.disaster_recovery.backup.coverage.claims import Claim
    from pytest_k8sha.disaster_recovery.backup.coverage.objects import ClusterObjects

TABLE = "recovery points"
"""The name of the table in the record."""
NO_TOOL = "no backup tool or backup CronJob covers it"

Status = Literal["backed-up", "no-backup", "overdue", "in-cluster", "exceeds-rpo", "unknown"]

_STATUS: dict[State, Status] = {
    State.COVERED: "backed-up",
    State.UNREADABLE: "unknown",
    State.UNKNOWN: "unknown",
    State.IN_CLUSTER: "in-cluster",
    State.EXCEEDS_RPO: "exceeds-rpo",
}


@dataclass(frozen=True)
class RecoveryPoint:
    """One row. A text is empty, and a number is None, if it does not exist or is not known."""

    namespace: str
    data: str
    """The claim, or the workload of a database, as ``Kind namespace/name``."""
    workload: str
    claims: str
    """The names of the claims, separated by a comma and a space."""
    content: str
    """The name of a `Content`, in lower case."""
    status: Status
    reason: str
    saved_by: str = ""
    last_success: str = ""
    age: float | None = None
    """The seconds from ``last_success`` to the run, or to the snapshot of a copy."""
    is_continuous: bool = False
    store: str = ""
    survives: str = ""
    """The name of a `Survives`, in lower case. Empty without a backup."""
    last_restore: str = ""
    restored_by: str = ""
    rpo: float | None = None


def recovery_points(
    objects: ClusterObjects, claims: Sequence[Claim], answers: Mapping[Claim, Coverage]
) -> Iterator[RecoveryPoint]:
    """Yields a row for each database, and for each other claim. A database has the answer of its worst claim."""
    by_data = grouped((_data_of(claim), claim) for claim in claims)
    for data, own_claims in by_data.items():
        own = [answers.get(c) or Coverage(c, State.NOT_SELECTED, NO_TOOL) for c in own_claims]
        yield _row(objects, data, own)


def _data_of(claim: Claim) -> str:
    if claim.workload and claim.content is Content.DATABASE:
        return str(claim.workload.ref)
    return f"PersistentVolumeClaim {claim.namespace}/{claim.name}"


def _row(objects: ClusterObjects, data: str, answers: Sequence[Coverage]) -> RecoveryPoint:
    worst = max(answers, key=lambda a: (a.state, a.survives, a.age(objects) or 0))
    claim = worst.claim
    status = "overdue" if worst.is_overdue else _STATUS.get(worst.state, "no-backup")
    has_copy = status != "no-backup" or (worst.state is State.INACTIVE and bool(worst.last_success))
    age = worst.age(objects) if has_copy else None

    return RecoveryPoint(
        namespace=claim.namespace,
        data=data,
        workload=str(claim.workload.ref) if claim.workload else "",
        claims=", ".join(answer.claim.name for answer in answers),
        content=claim.content.name.lower(),
        status=status,
        reason=worst.reason,
        saved_by=worst.saved_by if has_copy else "",
        last_success="" if age is None else worst.last_success,
        age=None if age is None else round(age),
        is_continuous=has_copy and worst.is_continuous,
        store=worst.store.description if has_copy and worst.store else "",
        survives=worst.survives.name.lower() if has_copy else "",
        last_restore=worst.last_restore,
        restored_by=worst.restored_by,
        rpo=worst.rpo,
    )
