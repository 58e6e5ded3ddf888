"""Which controllers run in a copy, and how to tell that they have seen the copied objects."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.local.egress import VOLUME_CONTROLLERS
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, name_of, value_at
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.kubernetes.objects import Object

_DISABLED = (
    *VOLUME_CONTROLLERS,
    # They act on time or on metrics.
    *("cronjob", "horizontalpodautoscaling", "ttl", "ttl-after-finished"),
    # They would fill or delete the emptied token Secrets.
    *("serviceaccount-token", "legacy-serviceaccount-token-cleaner-controller"),
)
WORKLOADS = {
    f"{kind.lower()}s.apps": kind
    for kind in ("Deployment", "ReplicaSet", "StatefulSet", "DaemonSet")
}
ORPHAN: Object = {
    "apiVersion": "coordination.k8s.io/v1",
    "kind": "Lease",
    "metadata": {
        "name": "k8sha-orphan",
        "namespace": "kube-node-lease",
        "uid": "k8sha-orphan",
        "ownerReferences": [
            {"apiVersion": "v1", "kind": "Node", "name": "k8sha-absent", "uid": "k8sha-absent"}
        ],
    },
}
"""Its deletion shows that the garbage collector runs."""
_STALLED = 30.0
"""Seconds without progress after which the remaining workloads are reported. A controller that fails on a workload
may never update its status."""


def flag(snapshot: ClusterSnapshot, *, endpoints: bool = True) -> str:
    """Returns the controller manager's flag that selects the controllers, such as
    ``controllers=*,-cronjob``.
    """
    disabled = list(_DISABLED)
    if _lacks_replica_sets(snapshot):
        disabled.append("deployment")
    if not endpoints:
        disabled += ["endpoint", "endpointslice", "endpointslicemirroring"]
    return ",".join(["controllers=*", *(f"-{name}" for name in disabled)])


def _lacks_replica_sets(snapshot: ClusterSnapshot) -> bool:
    """Whether ReplicaSets could not be read. The Deployment controller would then create every pod
    a second time.
    """
    return "replicasets.apps" in snapshot.unread


def unobserved(workload: Object) -> Object:
    """Resets ``observedGeneration``, which the controller sets again when it has reconciled the workload."""
    if not _is_active(workload):
        return workload
    return {**workload, "status": {**(workload.get("status") or {}), "observedGeneration": 0}}


def _is_active(workload: Object) -> bool:
    has_generation = bool(workload["metadata"].get("generation"))
    return (
        has_generation
        and value_at(workload, "spec.replicas") != 0
        and not is_being_deleted(workload)
    )


def wait(snapshot: ClusterSnapshot, client: Client, timeout: float) -> list[str]:
    """Waits for KWOK and the controllers. Returns the workloads that they did not reconcile. Raises `WaitTimeout`."""
    nodes = {name_of(node) for node in snapshot["nodes"] if is_ready(node)}

    def have_started() -> bool:
        leases = set(
            map(name_of, client.resource(ORPHAN["apiVersion"], "Lease").list("kube-node-lease"))
        )
        return nodes <= leases and name_of(ORPHAN) not in leases

    eventually(
        have_started,
        what="the nodes of the copy send heartbeats, and its controllers run",
        timeout=timeout,
    )
    # One deadline for each number of pending workloads, so any progress starts a new one.
    deadlines: dict[int, clock.Deadline] = {}
    return eventually(
        lambda: list(_pending(snapshot, client)),
        what="the controllers of the copy have reconciled its workloads",
        timeout=timeout,
        interval=0.2,
        accept=lambda names: (
            not names or deadlines.setdefault(len(names), clock.Deadline(_STALLED)).passed
        ),
        describe=lambda names: f"{len(names)} remain",
    )


def _pending(snapshot: ClusterSnapshot, client: Client) -> Iterator[str]:
    """Yields the workloads that their controller has not reconciled yet."""

    def keep_pending(page: list[Object]) -> None:
        page[:] = [
            obj
            for obj in page
            if _is_active(obj) and not value_at(obj, "status.observedGeneration")
        ]

    for resource, kind in WORKLOADS.items():
        if snapshot[resource] and not (kind == "Deployment" and _lacks_replica_sets(snapshot)):
            for workload in client.resource("apps/v1", kind).list(each_page=keep_pending):
                yield f"{kind} {workload['metadata']['namespace']}/{name_of(workload)}"
