"""The restore method for a manifest backup, whose destination is a whole cluster that k8sha created."""

from __future__ import annotations

from typing import TYPE_CHECKING, override

from pytest_k8sha.clusters.kube import normalize
from pytest_k8sha.clusters.providers.local import sealing
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.model import Impact
from pytest_k8sha.experiments.backups.manifests import backup as backups
from pytest_k8sha.experiments.backups.manifests import completeness, tokens
from pytest_k8sha.experiments.backups.manifests.adaptation import adapt
from pytest_k8sha.experiments.backups.manifests.apply import Applied, apply_in_order, is_restorable
from pytest_k8sha.experiments.backups.restore.method import RestoreMethod

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.clock import Deadline
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.restore.destination import Destination
    from pytest_k8sha.experiments.backups.restore.safeguards import Safeguards

REMEDY = "include the object's dependencies in the backup"


class ManifestRestore(RestoreMethod):
    """Applies every object that no rule excludes, adapted to ``cluster``.

    Raises `UsageError`, before changing anything, if k8sha did not create the cluster, if its impact ceiling is below
    *disrupt*, if the rules exclude every object, or, without ``overwrite``, if it already has an object of the backup.
    """

    def __init__(
        self,
        backup: backups.Backup,
        cluster: ConnectedCluster,
        *,
        overwrite: bool = False,
        own_namespaces: Collection[str] = (),
    ) -> None:
        _require_disposable(cluster)
        restorable = _restorable_objects(backup)
        current, _ = backups.inventory(cluster)
        if not overwrite:
            _require_no_conflict(cluster, restorable, current)

        self.origin = value_at(backup.about, "cluster.uid") or ""
        is_local = sealing.is_local(cluster.state)
        is_foreign = not self.origin or self.origin != cluster.capabilities.uid
        disconnect = is_foreign and not is_local
        self.adapted = adapt(restorable, current, is_local=is_local, disconnect=disconnect)

        self.objects = self.restorable = self.adapted.objects
        self.own_namespaces = own_namespaces
        self.absent = backup.operator_objects
        self.applied = Applied()
        self._backup = backup

    @override
    def leave_out(self, unsafe: Mapping[Key, str]) -> Mapping[Key, str]:
        self.adapted.leave_out(unsafe)
        return unsafe

    @override
    def create(
        self, destination: Destination, safeguards: Safeguards, deadline: Deadline
    ) -> list[Finding]:
        objects = safeguards.delayed(safeguards.permitted(self.restorable))
        self.applied = apply_in_order(destination.cluster, objects)
        return [
            Finding.failed(key, f"refused: {refusal}", remedy=REMEDY, code="restore-rejected")
            for key, refusal in self.applied.refused.items()
        ]

    @override
    def compare(
        self, saved: Mapping[Key, Object], live: Mapping[Key, Object], unlisted: Mapping[str, str]
    ) -> completeness.Completeness:
        """Also classifies the objects that are skipped, and those that only the cluster has."""
        comparison = completeness.compare({**self._backup.objects, **saved}, live, unlisted)

        # The content of a token Secret is not compared, but its absence must not go unnoticed.
        for key in {*self.applied.refused, *self.applied.unanswered} - live.keys():
            if tokens.is_requested(saved[key]):
                comparison.classes[key] = (completeness.Class.MISSING, "not found")

        comparison.doubt(self.applied.unanswered)
        for key, reason in self.adapted.skipped.items():
            comparison.classes[key] = (completeness.Class.SKIPPED, reason)
        return comparison


def _require_disposable(cluster: ConnectedCluster) -> None:
    if not cluster.state.made or cluster.ceiling < Impact.DISRUPT:
        origin = "" if cluster.state.made else "was not created by k8sha and "
        raise UsageError(
            f"the cluster {cluster.name} {origin}has the impact ceiling {cluster.ceiling}; refusing to restore into it",
            remedy="restore into a cluster that `k8sha up` created",
        )


def _restorable_objects(backup: backups.Backup) -> dict[Key, Object]:
    """Returns the objects that no rule excludes. Raises `UsageError` if there are none."""
    restorable = {key: obj for key, obj in backup.objects.items() if is_restorable(obj)}
    if restorable:
        return restorable

    examples = sorted(backup.objects.items())[:3]
    reasons = "; ".join(f"{key}: {normalize.skipped(obj)}" for key, obj in examples)
    raise UsageError(
        f"the backup {backup.path.name} contains no restorable objects ({reasons})",
        remedy="back up the objects that users created, with `k8sha backup manifests`",
    )


def _require_no_conflict(
    cluster: ConnectedCluster, restorable: Mapping[Key, Object], current: Mapping[Key, Object]
) -> None:
    # Objects that every cluster creates, such as the default ServiceAccount, are not conflicts.
    conflicts = sorted(
        key for key in restorable if key in current and not normalize.skipped(current[key])
    )
    if conflicts:
        raise UsageError(
            f"the cluster {cluster.name} already holds {len(conflicts)} objects of the backup, such as {conflicts[0]}",
            remedy="restore into a new cluster, or allow changes to existing objects (--overwrite)",
        )
