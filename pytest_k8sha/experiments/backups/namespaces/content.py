"""The objects and volumes that a namespace had at the time of its backup."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import normalize
from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.core.model import LABEL_RUN
from pytest_k8sha.experiments.backups.manifests.adaptation import adapt
from pytest_k8sha.experiments.backups.manifests.apply import is_restorable
from pytest_k8sha.experiments.backups.manifests.backup import list_objects
from pytest_k8sha.experiments.backups.outcome.state import CLAIM

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

_SERVICE_COPIES = ("k8sha-address-", "k8sha-traffic-")
_RESTORED_SOURCES = frozenset(
    {"configMap", "secret", "projected", "downwardAPI", "image", "persistentVolumeClaim"}
)
"""The volume sources whose content comes from another object."""


@dataclass(repr=False)  # it holds Secrets
class NamespaceContent:
    """``objects`` includes those that controllers create, such as pods. ``cluster`` is a name, and ``is_own`` says
    whether this run created the namespace."""

    cluster: str
    cluster_uid: str
    namespace_object: Object
    is_own: bool
    objects: dict[Key, Object]

    @classmethod
    def read(cls, cluster: ConnectedCluster, namespace: str) -> NamespaceContent:
        """Raises `Inconclusive` if a restore would have nothing to bring back."""
        namespace_object = cluster.resource("v1", "Namespace").find(namespace)
        if namespace_object is None or is_being_deleted(namespace_object):
            raise UsageError(f"cluster {cluster.name} has no such namespace", value=namespace)

        is_own = cluster.guard.owns(namespace)
        objects = list_objects(cluster, namespace)
        content = cls(cluster.name, cluster.capabilities.uid, namespace_object, is_own, objects)
        if not content.restorable:
            raise Inconclusive(
                f"namespace {namespace} on cluster {cluster.name} has nothing to back up",
                remedy="apply the application to this cluster first, or pass its namespace",
            )
        return content

    @property
    def namespace(self) -> str:
        return name_of(self.namespace_object)

    @cached_property
    def service_copies(self) -> list[Key]:
        """The Services that `Cluster.address` and `Cluster.traffic` have added. They are no part of a backup."""
        copies = []
        for key, obj in self.objects.items():
            is_our_service = key.qualified == "Service" and LABEL_RUN in labels_of(obj)
            if is_our_service and key.name.startswith(_SERVICE_COPIES):
                copies.append(key)
        return copies

    @cached_property
    def restorable(self) -> dict[Key, Object]:
        """The objects that a restore must bring back. Each claim requests a new volume."""
        selected = {
            key: obj
            for key, obj in self.objects.items()
            if is_restorable(obj) and key not in self.service_copies
        }
        return adapt(selected, (), is_local=False, disconnect=False).objects

    @cached_property
    def bound_claims(self) -> dict[str, Object]:
        """The claims that have data, by name, as they were in the cluster."""
        claims = {key.name: self.objects[key] for key in self.restorable if key.qualified == CLAIM}
        return {
            name: claim
            for name, claim in sorted(claims.items())
            if value_at(claim, "status.phase") == "Bound"
        }

    @cached_property
    def pods(self) -> list[Object]:
        """The pods that have not ended."""
        pods = [obj for key, obj in self.objects.items() if key.qualified == "Pod"]
        return [pod for pod in pods if not is_terminated(pod) and not is_being_deleted(pod)]

    def running_users(self, claim: str) -> list[Object]:
        """Returns the running pods that use a claim."""
        running = [pod for pod in self.pods if value_at(pod, "status.phase") == "Running"]
        return [pod for pod in running if claim in claim_names(pod["spec"])]

    def unsaved_volumes(self, saved: Collection[tuple[str, str]] = ()) -> dict[str, str]:
        """Returns the volumes that are missing from a backup of the bound claims, each with the reason. ``saved`` has
        the pod's and the volume's name of any other volume that the backup holds."""
        reasons = {}
        for pod in self.pods:
            for volume in pod["spec"].get("volumes") or ():
                source = next(field for field in volume if field != "name")
                if source not in _RESTORED_SOURCES and (name_of(pod), volume["name"]) not in saved:
                    subject = f"volume {volume['name']} of pod {name_of(pod)}"
                    reasons[subject] = f"its type is {source}"

        for key, obj in self.objects.items():
            if key.qualified == CLAIM and key.name not in self.bound_claims:
                reasons[f"claim {key.name}"] = normalize.skipped(obj) or "it has no volume"
        return reasons
