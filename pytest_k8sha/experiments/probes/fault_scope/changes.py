"""Finds the rollouts, scalings, deletions and changes of routes between two moments.

It compares the objects themselves, so it does not matter which client has made a change.

A changed ConfigMap, Secret or NetworkPolicy does not count. No status shows when it takes effect in a pod, which may be
after the measurement, or never.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, labels_of, name_of
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.kubernetes.pod_status import (
    all_container_statuses,
    is_serving,
    is_terminated,
)
from pytest_k8sha.core.model import LABEL_RUN, ObjectRef
from pytest_k8sha.models.workloads.namespaces import is_system

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

_KINDS = {"Pod": "v1", "Service": "v1", "Ingress": "networking.k8s.io/v1"}


@dataclass(frozen=True)
class ClusterState:
    """The objects of a cluster that decide how its workloads answer, by UID."""

    objects: dict[str, Object]
    namespaces: frozenset[str]
    """Those in which a change can be the test's: not of another run, and not left over from an earlier test."""
    own_namespaces: frozenset[str]
    """Those of the run, and the measured ones."""
    workloads: dict[str, Object]
    """The workloads in these, by UID."""

    @classmethod
    def read(cls, cluster: ConnectedCluster, measured: Collection[str]) -> ClusterState:
        """Reads all namespaces or, if that is forbidden, those of the run and the ``measured`` ones."""
        known = {*measured, *cluster.guard.namespaces}
        namespaces = known
        with ApiError.suppress(403):
            listed = cluster.resource("v1", "Namespace").list()
            namespaces = {name_of(obj) for obj in listed if _may_be_changed(obj, known)}

        objects = []
        for kind, version in _KINDS.items():
            objects += _list_everywhere(cluster, version, kind, known)

        own = frozenset(known & namespaces)
        by_uid = {obj["metadata"]["uid"]: obj for obj in objects}
        return cls(by_uid, frozenset(namespaces), own, _workloads(cluster, own))

    def of_kind(self, kind: str) -> list[Object]:
        return [obj for obj in self.objects.values() if obj["kind"] == kind]

    def current_pods(self, cluster: ConnectedCluster) -> list[Object]:
        """Returns the pods that `own_namespaces` have now."""
        return _list_in(cluster, "v1", "Pod", self.own_namespaces)


def changed_objects(before: ClusterState, after: ClusterState) -> set[ObjectRef]:
    """Returns the pods, Services and Ingresses that a change between two states has affected."""
    changed: set[ObjectRef] = set()
    for uid, obj in (before.objects | after.objects).items():
        old = before.objects.get(uid)
        new = after.objects.get(uid)
        if obj["metadata"]["namespace"] in after.namespaces and _has_changed(obj, old, new):
            changed.add(ObjectRef.of(obj))
    return changed


def updated_workloads(cluster: ConnectedCluster, before: ClusterState) -> Iterator[Object]:
    """Yields the workloads that have got another spec since an earlier state."""
    for uid, workload in _workloads(cluster, before.own_namespaces).items():
        old = before.workloads.get(uid)
        if old and old["spec"] != workload["spec"]:
            yield workload


def _workloads(cluster: ConnectedCluster, namespaces: Collection[str]) -> dict[str, Object]:
    workloads = []
    for kind in ("Deployment", "StatefulSet", "DaemonSet"):
        workloads += _list_in(cluster, "apps/v1", kind, namespaces)
    return {workload["metadata"]["uid"]: workload for workload in workloads}


def _may_be_changed(namespace: Object, known: Collection[str]) -> bool:
    if is_being_deleted(namespace):
        return False
    return name_of(namespace) in known or LABEL_RUN not in labels_of(namespace)


def _list_everywhere(
    cluster: ConnectedCluster, version: str, kind: str, known: Collection[str]
) -> list[Object]:
    with ApiError.suppress(403):
        return cluster.resource(version, kind).list(each_page=_reduce)
    return _list_in(cluster, version, kind, known)


def _list_in(
    cluster: ConnectedCluster, version: str, kind: str, namespaces: Collection[str]
) -> list[Object]:
    resource = cluster.resource(version, kind)
    objects = []
    for namespace in namespaces:
        with ApiError.suppress(403):
            objects += resource.list(namespace, each_page=_reduce)
    return objects


def _reduce(page: list[Object]) -> None:
    """Drops what no comparison needs."""
    for obj in page:
        obj["metadata"].pop("managedFields", None)
        obj["metadata"].pop("annotations", None)


def _has_changed(obj: Object, old: Object | None, new: Object | None) -> bool:
    if obj["kind"] == "Pod":
        return _has_pod_changed(obj, old, new)

    if old and new:
        return old.get("spec") != new.get("spec")

    # Measurements add and remove Services of their own, which change no other route.
    is_temporary = obj["kind"] == "Service" and name_of(obj).startswith("k8sha-")
    return not is_temporary


def _has_pod_changed(pod: Object, old: Object | None, new: Object | None) -> bool:
    # The pods of Jobs come and go by themselves.
    if pod["spec"].get("restartPolicy", "Always") != "Always":
        return False

    if old is None:
        return bool(controller(pod))  # a helper pod has none
    if is_being_deleted(old) or is_terminated(old):
        return False
    if new is None or is_being_deleted(new):
        return True

    # A pod that is starting or crashing changes without a fault, and so does a system pod on a busy machine.
    if not is_serving(old) or is_system(pod["metadata"]["namespace"]):
        return False
    if not is_serving(new):
        return True
    return labels_of(old) != labels_of(new) or _containers(old) != _containers(new)


def _containers(pod: Object) -> set[str]:
    return {status.get("containerID", "") for status in all_container_statuses(pod)}
