"""Freezes all nodes of a cluster, and leaves it healthy afterwards."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, cast

from pytest_k8sha.clusters.providers.base import SupportsFreezeNodes
from pytest_k8sha.clusters.verbs.timeouts import READY_TIMEOUT
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, K8shaError, TransportError, UsageError
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.leases import age
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.wait import await_no_problem, eventually, parallel_map
from pytest_k8sha.experiments.faults.lock import ClusterLock
from pytest_k8sha.experiments.probes.cluster_health.control_plane import server_time
from pytest_k8sha.experiments.probes.fault_events import FaultEvent, announced

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.providers.base import Faults
    from pytest_k8sha.core.kubernetes.objects import Object

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

LEADERS = ("kube-controller-manager", "kube-scheduler")
"""They exit when they find that their Lease has expired, and the kubelet starts them again."""
FRESH_HEARTBEAT = 25.0
"""The age, in seconds, up to which a node's Lease is renewed again before the node counts as unreachable."""
RESTART_TIMEOUT = 360.0
"""Seconds for the control plane to work again. The kubelet delays repeated restarts by up to five minutes."""


@contextmanager
def frozen(cluster: ConnectedCluster) -> Iterator[FaultEvent]:
    """Freezes the cluster during the block. Raises `Inconclusive` if its API server still answers."""
    faults = cluster.provider.faults(cluster.state)
    if not isinstance(faults, SupportsFreezeNodes):
        problem = "this provider cannot stop a whole cluster"
        remedy = "for other clusters, define the fault in a failover plan: docs/failover.md"
        raise UsageError(problem, value=cluster.state.provider, allowed=["kind"], remedy=remedy)

    nodes = cluster.resource("v1", "Node").list()
    with (
        ClusterLock(cluster, "lose-cluster", READY_TIMEOUT + RESTART_TIMEOUT),
        announced(cluster.name, f"{cluster.name} is lost", loses_cluster=True) as event,
    ):
        try:
            with _nodes_frozen(cluster, nodes):
                event.injected()
                _require_silence(cluster)

                cluster.guard.is_lost = True
                yield event
        finally:
            event.fault.undone = clock.now()
            _await_health(cluster, [name_of(node) for node in nodes if is_ready(node)])


def can_freeze(cluster: ConnectedCluster) -> bool:
    """Whether the provider can freeze the cluster, and its impact ceiling allows that."""
    if cluster.ceiling < Impact.DISRUPT:
        return False
    return isinstance(cluster.provider.faults(cluster.state), SupportsFreezeNodes)


@contextmanager
def briefly_frozen(cluster: ConnectedCluster) -> Iterator[None]:
    """Freezes a cluster that `can_freeze` during a short block. The running measurements are not told."""
    nodes = cluster.resource("v1", "Node").list()
    with ClusterLock(cluster, "freeze", READY_TIMEOUT), _nodes_frozen(cluster, nodes):
        yield


@contextmanager
def _nodes_frozen(cluster: ConnectedCluster, nodes: list[Object]) -> Iterator[None]:
    faults = cast("Faults", cluster.provider.faults(cluster.state))
    journal = cluster.guard.journal
    entry = 0
    if journal:
        entry = journal.intent("fault", cluster=cluster.name, on="all nodes", member=0)

    try:
        cast("SupportsFreezeNodes", faults).freeze_nodes()
        yield
    finally:
        cluster.guard.is_lost = False
        _thaw(cluster, faults, [name_of(node) for node in nodes])
        if journal:
            journal.gone([entry])


def _require_silence(cluster: ConnectedCluster) -> None:
    with suppress(TransportError):
        cluster.client.request("GET", "/version", timeout=0.5)
        raise Inconclusive(
            f"the API server of {cluster.name} answers although its nodes are frozen"
        )


def _thaw(cluster: ConnectedCluster, faults: Faults, nodes: list[str]) -> None:
    try:
        parallel_map(faults.resume_heartbeat, nodes, workers=None)
        eventually(lambda: cluster.client.request("GET", "/readyz", timeout=5.0), timeout=30.0)
    except K8shaError:
        faults.heal()  # it repairs everything, but takes much longer


def _await_health(cluster: ConnectedCluster, nodes: list[str]) -> None:
    """Waits until pods can be scheduled and started again. Just after a freeze, every status is stale."""
    thawed_at = eventually(lambda: server_time(cluster), timeout=READY_TIMEOUT)
    leases = cluster.resource("coordination.k8s.io/v1", "Lease")

    def problem() -> str:
        for name in LEADERS:
            lease = leases.find(name, "kube-system")
            if lease and age(lease, thawed_at):
                return f"{name} has not renewed its Lease"

        for name in nodes:
            heartbeat_age = age(leases.get(name, "kube-node-lease"), thawed_at) or 0.0
            node = cluster.resource("v1", "Node").get(name)
            if heartbeat_age > FRESH_HEARTBEAT or not is_ready(node):
                return f"node {name} is not ready"
        return ""

    goal = f"cluster {cluster.name} is healthy again"
    await_no_problem(problem, goal=goal, timeout=RESTART_TIMEOUT)
