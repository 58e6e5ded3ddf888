"""The recovery point of each claim and database, as the rows that RST-COV-001 records."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Literal, get_args

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import group_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.models.backups.claims import Content, database_key
from pytest_k8sha.models.backups.tools import BACKUP_TOOLS, NO_TOOL, Coverage, State

if TYPE_CHECKING:
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects

TABLE = "recovery points"
"""The name of the table in the record."""

Status = Literal["backed-up", "unknown", "exceeds-rpo", "overdue", "in-cluster", "no-backup"]
"""From the best to the worst."""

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
    """The name of a `Content` in lower case, or ``backups`` for a claim that only receives those."""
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
    kind: str = ""
    """With ``name``, the parts of ``data``."""
    name: str = ""
    workload_kind: str = ""
    workload_name: str = ""
    operator_kind: str = ""
    operator_name: str = ""
    created: str = ""
    """The timestamp at which its oldest claim, or else its workload, was created."""


def recovery_points(
    objects: ClusterObjects,
    claims: Sequence[Claim],
    answers: Mapping[Claim, Coverage],
    rpos: Mapping[Claim, float],
) -> Iterator[RecoveryPoint]:
    """Yields a row for each database, and for each other claim. A database has the answer of its worst claim."""
    stores = {answer.store for answer in answers.values() if answer.store}
    receiving = {key for store in stores for key in store.claims}

    # An unbound claim has no data yet.
    with_data = [c for c in claims if c.is_bound or not c.is_real or c in answers]
    for own_claims in grouped((_row_key(claim), claim) for claim in with_data).values():
        first = own_claims[0]
        own = [answers.get(claim) or default_coverage(objects, claim) for claim in own_claims]
        row = _row(objects, own, rpos)
        if first.workload is None and (first.namespace, first.name) in receiving:
            row = replace(row, content="backups")
        yield row


def default_coverage(objects: ClusterObjects, claim: Claim) -> Coverage:
    """Returns the answer for a claim or database about which no tool says anything."""
    if claim.is_real:
        return Coverage(claim, State.NOT_SELECTED, NO_TOOL)

    reason = "it has no claim, and no backup CronJob connects to it"
    if any(kind == "PodVolumeBackup" for _, kind in objects.kinds):
        return Coverage(
            claim, State.UNKNOWN, f"{reason}; a file system backup may copy its volumes"
        )
    return Coverage(claim, State.NOT_SELECTED, reason)


def _operator_of(claim: Claim) -> Mapping[str, Any]:
    """Returns the reference to the resource that manages a claim. A stopped database has only its claims."""
    if claim.workload:
        return claim.workload.operator

    owner = owner_of(claim.obj)
    group = group_of(owner)
    return owner if group and any(tool.operator_group == group for tool in BACKUP_TOOLS) else {}


def _kind_and_name(claim: Claim) -> tuple[str, str]:
    if claim.workload and claim.content is Content.DATABASE:
        return claim.workload.kind, claim.workload.name

    operator = {} if claim.workload else _operator_of(claim)
    return operator.get("kind", "PersistentVolumeClaim"), operator.get("name", claim.name)


def _row_key(claim: Claim) -> tuple[str, ...]:
    is_built_in = claim.workload and claim.workload.builtin
    database = database_key(claim) if is_built_in else None
    return database or (claim.namespace, *_kind_and_name(claim))


def _row(
    objects: ClusterObjects, answers: Sequence[Coverage], rpos: Mapping[Claim, float]
) -> RecoveryPoint:
    claims = [answer.claim for answer in answers]
    claim = claims[0]
    kind, name = _kind_and_name(claim)
    operator = _operator_of(claim)

    worst = max(answers, key=lambda answer: _badness(objects, answer))
    status = _status(worst)
    has_stopped = worst.state in {State.INACTIVE, State.BLOCKED} and bool(worst.last_success)
    has_copy = status != "no-backup" or has_stopped
    age = worst.age(objects) if has_copy else None

    return RecoveryPoint(
        namespace=claim.namespace,
        data=f"{kind} {claim.namespace}/{name}",
        workload=str(claim.workload.ref) if claim.workload else "",
        claims=", ".join(each.name for each in claims if each.is_real),
        content=claim.content.name.lower() if kind == "PersistentVolumeClaim" else "database",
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
        rpo=min((rpos[each] for each in claims if each in rpos), default=None),
        kind=kind,
        name=name,
        workload_kind=claim.workload.kind if claim.workload else "",
        workload_name=claim.workload.name if claim.workload else "",
        operator_kind=operator.get("kind", ""),
        operator_name=operator.get("name", ""),
        created=min(value_at(each.obj, "metadata.creationTimestamp") or "" for each in claims),
    )


def _status(answer: Coverage) -> Status:
    if answer.state is State.IN_CLUSTER and not answer.saved_by:  # it only holds backups
        return "no-backup"
    return "overdue" if answer.is_overdue else _STATUS.get(answer.state, "no-backup")


def _badness(objects: ClusterObjects, answer: Coverage) -> tuple[float, ...]:
    return get_args(Status).index(_status(answer)), answer.survives, answer.age(objects) or 0
