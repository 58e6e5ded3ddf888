"""The workloads, volumes and endpoints of a cluster at one moment after a restore."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, value_at
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.kubernetes.storage import claims_of, storage_class_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

CLAIM = "PersistentVolumeClaim"
VOLUME = "PersistentVolume"
WORKLOADS = frozenset(
    {
        "Deployment.apps",
        "StatefulSet.apps",
        "DaemonSet.apps",
        "ReplicaSet.apps",
        "ReplicationController",
        "Job.batch",
        "Pod",
    }
)

_NAMESPACED = {
    "apps/v1": ("Deployment", "StatefulSet", "DaemonSet", "ReplicaSet"),
    "batch/v1": ("Job",),
    "discovery.k8s.io/v1": ("EndpointSlice",),
    "v1": ("ReplicationController", "Pod", CLAIM, "Service", "Event"),
}
_CLUSTER_SCOPED = (("v1", VOLUME), ("v1", "Node"), ("storage.k8s.io/v1", "StorageClass"))
_FEW_NAMESPACES = 3
"""Up to this number, namespaces are listed one by one: the rest of the cluster may be much larger."""


class RestoredState:
    """Finds the objects that belong together."""

    def __init__(self, objects: Iterable[Object]) -> None:
        self.objects = {Key.of(obj): obj for obj in objects}
        self._by_kind: defaultdict[tuple[str, str], list[Object]] = defaultdict(list)
        self._by_controller: defaultdict[str, list[Object]] = defaultdict(list)
        for key, obj in self.objects.items():
            self._by_kind[key.kind, key.namespace].append(obj)
            self._by_controller[controller(obj).get("uid", "")].append(obj)

    @classmethod
    def read(cls, cluster: ConnectedCluster, namespaces: Collection[str] = ()) -> RestoredState:
        """Reads at least these namespaces; by default, all."""
        if not namespaces or len(namespaces) > _FEW_NAMESPACES:
            namespaces = [""]

        objects = []
        for version, kinds in _NAMESPACED.items():
            for kind in kinds:
                fields = "reason=FailedCreate" if kind == "Event" else None
                for namespace in namespaces:
                    objects += cluster.resource(version, kind).list(namespace, fields=fields)

        # Last, so that the volume of each bound claim is among them.
        for version, kind in _CLUSTER_SCOPED:
            objects += cluster.resource(version, kind).list()
        return cls(objects)

    def of_kind(self, kind: str, namespace: str = "") -> list[Object]:
        """Returns the objects of one namespace, or the cluster-scoped ones."""
        return self._by_kind[kind, namespace]

    def pods_of(self, workload: Object) -> list[Object]:
        """Returns the pods that a workload controls, directly or through ReplicaSets. For a pod, that is itself."""
        if workload["kind"] == "Pod":
            return [] if is_being_deleted(workload) else [workload]

        children = self._by_controller[workload["metadata"]["uid"]]
        return [pod for child in children for pod in self.pods_of(child)]

    def has_node(self, pod: Object) -> bool:
        """Whether a pod is on a node of this cluster."""
        return Key("", "Node", "", pod["spec"].get("nodeName", "")) in self.objects

    def is_ready(self, pod: Object) -> bool:
        """Whether a pod is ready here. In an etcd snapshot, it can be ready on a node that no longer exists."""
        return is_serving(pod) and self.has_node(pod)

    def claims_of(self, pod: Object) -> dict[str, Object | None]:
        """Returns the claims of a pod by name, with None for a missing one."""
        names = claims_of(pod)
        namespace = pod["metadata"]["namespace"]
        return {name: self.objects.get(Key("", CLAIM, namespace, name)) for name in names}

    def volume_of(self, claim: Object) -> Object | None:
        """Returns the volume that a claim names, if it exists."""
        return self.objects.get(volume_key(claim))

    def class_of(self, claim: Object) -> Object:
        """Returns the StorageClass of a claim; empty if there is none."""
        return self.objects.get(class_key(claim), {})

    def provisioner_of(self, claim: Object) -> str:
        """Returns the provisioner of a claim; empty if its volumes are created by hand."""
        provisioner: str = self.class_of(claim).get("provisioner", "")
        return "" if provisioner == "kubernetes.io/no-provisioner" else provisioner

    def waits_for_pod(self, claim: Object) -> bool:
        """Whether a claim gets its volume only when a pod is scheduled."""
        mode = self.class_of(claim).get("volumeBindingMode")
        return mode == "WaitForFirstConsumer" and not claim["spec"].get("volumeName")

    def free_volumes(self, claim: Object) -> list[Object]:
        """Returns the volumes of a claim's class that are not reserved for a claim."""
        return [
            volume
            for volume in self.of_kind(VOLUME)
            if not volume["spec"].get("claimRef") and class_key(volume) == class_key(claim)
        ]


def volume_key(claim: Object) -> Key:
    """Identifies the volume that a claim names."""
    return Key("", VOLUME, "", value_at(claim, "spec.volumeName") or "")


def class_key(obj: Object) -> Key:
    """Identifies the StorageClass of a claim or a volume."""
    return Key("storage.k8s.io", "StorageClass", "", storage_class_of(obj))
