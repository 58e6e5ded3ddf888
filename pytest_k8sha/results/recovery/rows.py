"""Reads recovery points and real restores as records store them."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Annotated

from pytest_k8sha.core.durations import format_duration
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.experiments.backups import real_restores
from pytest_k8sha.results.fields import Else, Number, RecordedVerdict, Words

POINTS = "recovery points"
EARLIER_RESTORES = "earlier restores"
"""A table next to `POINTS`, with the last real restores of its data that other records had."""
RESTORE_TABLES = (real_restores.TABLE, EARLIER_RESTORES)
TABLES = (POINTS, *RESTORE_TABLES)


@dataclass(frozen=True)
class RestoreRow:
    """A recorded `pytest_k8sha.experiments.backups.real_restores.RealRestore`, and where it comes from."""

    cluster: Words
    kind: Words
    namespace: Words
    name: Words
    verdict: RecordedVerdict
    time: Words
    method: Words = ""
    backup: Words = ""
    recovered_to: Words = ""
    rpo: Number = None
    duration: Number = None
    reason: Words = ""

    cluster_uid: Words = ""
    run: Words = ""
    source: Words = ""
    """The check, or the drill and its step."""
    recorded: Words = ""

    @property
    def data(self) -> str:
        return str(ObjectRef(self.kind, self.name, self.namespace))

    @property
    def order(self) -> tuple[float, float]:
        """Sorts the oldest first. A claim that was restored once can be checked again."""
        return seconds_or_zero(self.time), seconds_or_zero(self.recorded)

    @property
    def figures(self) -> str:
        """The recovered point, the RPO and the time taken, as far as they were measured."""
        parts = []
        if self.recovered_to:
            parts.append(f"recovered to {self.recovered_to}")
        if self.rpo is not None:
            parts.append(f"RPO {format_duration(self.rpo)}")
        if self.duration is not None:
            parts.append(f"took {format_duration(self.duration)}")
        return ", ".join(parts)

    def from_changed_record(self) -> RestoreRow:
        """Returns it without its pass, which a changed record cannot prove."""
        if self.verdict is not Verdict.PASSED:
            return self
        reason = "a record was changed after it was written"
        return replace(self, verdict=Verdict.INCONCLUSIVE, reason=reason)

    def __str__(self) -> str:
        backup = f"{self.method} {self.backup}".strip()
        parts = [
            f"{self.verdict} at {self.time} ({self.source})",
            backup,
            self.figures,
            self.reason,
        ]
        return "; ".join(filter(None, parts))


@dataclass(frozen=True)
class PointRow:
    """A recorded `pytest_k8sha.checks.restore.coverage.recovery_points.RecoveryPoint`."""

    namespace: Words
    data: Words
    status: Words
    workload: Words = ""
    claims: Words = ""
    content: Words = ""
    reason: Words = ""
    saved_by: Words = ""
    last_success: Words = ""
    age: Number = None
    is_continuous: Annotated[bool, Else(False)] = False  # noqa: FBT003
    store: Words = ""
    survives: Words = ""
    last_restore: Words = ""
    restored_by: Words = ""
    rpo: Number = None
    created: Words = ""
    operator_kind: Words = ""
    operator_name: Words = ""

    @property
    def aliases(self) -> set[str]:
        """The names by which a restore refers to all of it. A database can go by its operator's object."""
        if self.content != "database" or not self.operator_name:
            return {self.data}
        return {self.data, str(ObjectRef(self.operator_kind, self.operator_name, self.namespace))}

    @property
    def names(self) -> set[str]:
        """The names by which a restore refers to it, or to a part of it."""
        return self.aliases.union(self.parts)

    @property
    def parts(self) -> list[str]:
        """Its claims, in the form of ``data``."""
        names = filter(None, self.claims.split(", "))
        claims = [str(ObjectRef("PersistentVolumeClaim", name, self.namespace)) for name in names]
        return claims or [self.data]


def deciding_restore(restores: Iterable[RestoreRow]) -> RestoreRow | None:
    """Returns the last restore that passed or failed. Within one run, a pass does not hide a failure."""
    decided = [r for r in restores if r.verdict in {Verdict.PASSED, Verdict.FAILED}]
    if not decided:
        return None

    last = max(decided, key=lambda restore: restore.order)
    failures = (r for r in decided if r.run == last.run and r.verdict is Verdict.FAILED)
    return next(failures, last)
