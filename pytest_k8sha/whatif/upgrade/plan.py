"""The cluster and the target version that the rules of an upgrade evaluate."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.conditions import finished_condition
from pytest_k8sha.core.kubernetes.objects import group_of, value_at
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.versions import server_minor
from pytest_k8sha.core.model import ObjectRef

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.kubernetes.objects import Object

WORKLOADS = ("pods", "deployments.apps", "statefulsets.apps", "daemonsets.apps", "cronjobs.batch")
STORAGE = ("persistentvolumes", "storageclasses.storage.k8s.io")
_WITHOUT_EFFECT = frozenset(
    {"ControllerRevision", "CustomResourceDefinition", "ConfigMap", "Secret", "Node"}
)


@dataclass(frozen=True)
class Upgrade:
    """A planned upgrade of a cluster to the minor version ``target``, such as 36."""

    snapshot: ClusterSnapshot
    target: int
    namespaces: Collection[str] = ()
    """Empty for all, including the system namespaces."""
    original_nodes: Collection[Object] = ()
    """The nodes with their complete ``managedFields``, which the snapshot lacks."""

    @property
    def current(self) -> int:
        """The minor version of the API server. Raises `Inconclusive` if it is unknown."""
        return server_minor(self.snapshot.version)

    def objects(self) -> Iterator[Object]:
        """Yields the objects of the selected namespaces, and all cluster-scoped ones."""
        selected = {None, *self.namespaces}
        for objects in self.snapshot.objects.values():
            yield from (
                obj
                for obj in objects
                if not self.namespaces or obj["metadata"].get("namespace") in selected
            )

    def specifications(self) -> Iterator[Object]:
        """The objects that decide about future pods and volumes. A workload stands for its ReplicaSets and pods."""
        workloads = {
            obj["metadata"].get("uid")
            for obj in self.objects()
            if group_of(obj) in {"apps", "batch"}
        }
        for obj in self.objects():
            is_derived = controller(obj).get("uid", "") in workloads
            if not (is_derived or obj["kind"] in _WITHOUT_EFFECT or _is_finished(obj)):
                yield obj

    def unread(self, resources: Iterable[str]) -> Iterator[Finding]:
        """An inconclusive result for each of the resources that could not be listed."""
        for resource in sorted(self.snapshot.unread.keys() & set(resources)):
            yield Finding.inconclusive(
                ObjectRef.for_name(resource), f"not read: {self.snapshot.unread[resource]}"
            )


def _is_finished(obj: Object) -> bool:
    match obj["kind"], group_of(obj):
        case "Pod", "":
            return is_terminated(obj)
        case "Job", "batch":
            return finished_condition(obj) is not None
        case "ReplicaSet", "apps":
            return bool(controller(obj) and value_at(obj, "spec.replicas") == 0)
    return False
