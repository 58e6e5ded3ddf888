"""Selects the database that a test names by a pod, a workload, a Service or a custom resource."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.verbs.pods import pods_of
from pytest_k8sha.clusters.verbs.timeouts import READY_TIMEOUT
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes.objects import group_of, labels_of, name_of
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.databases.operators import engines
from pytest_k8sha.models.workloads.operators import owner_by_labels

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.databases.database import Database

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

_MAX_OWNERS = 8
"""Owner references can form a cycle."""


def database_of(cluster: ConnectedCluster, obj: Object, databases: Sequence[Database]) -> Database:
    """Returns the one of ``databases`` that has a member among the object's pods. Raises `UsageError`."""
    pods = {name_of(pod) for pod in pods_behind(cluster, obj)}
    matching = [database for database in databases if pods.intersection(database.members())]
    if not matching:
        raise UsageError(
            f"no pod of {ObjectRef.of(obj)} on {cluster.name} runs {engines()}",
            remedy="name the database's StatefulSet, or pass a write and a read function",
        )

    if len(matching) > 1:
        raise UsageError(
            f"{ObjectRef.of(obj)} has several databases or shards",
            allowed=[f"pod/{database.members()[0]}" for database in matching],
            remedy="name a pod of the one to write to",
        )
    return matching[0]


def await_pods(cluster: ConnectedCluster, obj: Object) -> None:
    """Waits until a custom resource is ready, and its operator has started a pod. Raises `WaitTimeout`."""
    cluster.wait(obj)
    eventually(
        lambda: any(map(is_serving, pods_behind(cluster, obj))),
        what=f"{ObjectRef.of(obj)} owns a ready pod",
        timeout=READY_TIMEOUT,
    )


def pods_behind(cluster: ConnectedCluster, obj: Object) -> list[Object]:
    """Returns the pods that a built-in object selects, or that a custom resource owns at any depth."""
    if group_of(obj) in {"", "apps"}:
        return pods_of(cluster.client, obj)

    pods = cluster.resource("v1", "Pod").list(obj["metadata"]["namespace"])
    return [pod for pod in pods if _is_owned_by(cluster, pod, obj)]


def _is_owned_by(cluster: ConnectedCluster, pod: Object, obj: Object) -> bool:
    current: Object | None = pod
    for _ in range(_MAX_OWNERS):
        if current is None:
            break

        owner = owner_of(current) or owner_by_labels(labels_of(current))
        if not owner:
            break
        if owner["kind"] == obj["kind"] and owner["name"] == name_of(obj):
            return True

        resource = cluster.resource(owner["apiVersion"], owner["kind"])
        current = resource.find(owner["name"], pod["metadata"]["namespace"])
    return False
