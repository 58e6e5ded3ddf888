"""The loss of a whole cluster: its nodes are frozen or its control plane is killed, and a plan's faults are run."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, cast

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.providers.base import SupportsFreezeNodes
from pytest_k8sha.clusters.verbs.timeouts import READY_TIMEOUT
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError, TransportError, UsageError
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.leases import age
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.wait import eventually, parallel_map
from pytest_k8sha.experiments.faults.engine import Candidates, Observation, Plan, Target
from pytest_k8sha.experiments.faults.engines import control_plane
from pytest_k8sha.experiments.probes.cluster_health.control_plane import server_time

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec, WholeCluster

_LEADERS = ("kube-controller-manager", "kube-scheduler")
"""They exit when they find that their Lease has expired, and the kubelet starts them again."""
_FRESH_HEARTBEAT = 25.0
"""The age, in seconds, up to which a node's Lease is renewed again before the node counts as unreachable."""
_NODES = "all nodes of"
"""The kind of the target of a freeze."""
_JOURNAL_NAME = "all nodes"


@dataclass(frozen=True)
class PlannedFault:
    """A fault that a plan injects with the user's own commands, such as a cut of the network to the cluster.

    ``undo_spec`` tells `k8sha recover` how to ``restore``. ``is_reachable`` holds only without the fault.
    """

    lose: Callable[[], object]
    restore: Callable[[], object]
    undo_spec: Mapping[str, Any]
    is_reachable: Callable[[], Observation]


class ClusterEngine:
    """Injects all parts of the loss at once (see `ChaosEngine`). ``planned`` has the faults of a plan, by name.

    The spec cannot hold them, so that an experiment file never starts a program on this machine.
    """

    name = "cluster"

    def __init__(
        self, cluster: ConnectedCluster, planned: Mapping[str, PlannedFault] | None = None
    ) -> None:
        self._cluster = cluster
        self._planned = planned or {}
        self._journal_entries: dict[str, int] = {}
        self._ready_nodes: list[str] = []
        self._thawed_at: float | None = None

    def resolve(self, order: ExperimentSpec) -> Candidates:
        cluster = self._cluster
        targets = [Target(name, cluster.name) for name in self._planned]
        if order.spec.action == "freeze":
            require_freeze(cluster)
            targets.append(Target(_NODES, cluster.name))

        for component in _components(order):
            members = cluster.faults.running(component)
            targets += [Target(component, f"member-{n}", member=n) for n in members]
        return Candidates(tuple(sorted(targets)), len(targets), "parts")

    def risks(self, order: ExperimentSpec, chosen: tuple[Target, ...]) -> Mapping[str, list[str]]:  # noqa: ARG002 - part of the Protocol
        lost = [f"no {component} would be left" for component in _components(order)]
        if order.spec.action == "freeze":
            lost.append(f"every process of cluster {self._cluster.name} would stop")
        return {"outage": lost}

    def steady(self, order: ExperimentSpec) -> Observation:
        observations = [fault.is_reachable() for fault in self._planned.values()]
        if order.spec.action == "freeze":
            observations.append(self._can_run_pods())
        if _components(order):
            observations.append(control_plane.steady(self._cluster))
        return Observation.all_of(observations)

    def inject(self, plan: Plan) -> tuple[float, float]:
        cluster = self._cluster
        if plan.order.spec.action == "freeze":
            nodes = cluster.resource("v1", "Node").list()
            self._ready_nodes = [name_of(node) for node in nodes if is_ready(node)]

        for name, fault in self._planned.items():
            self._journal_entries[name] = undo.begin(
                cluster,
                f"{name} of {cluster.name}",
                undo_spec=fault.undo_spec,
                outlives_cluster=True,
            )

        # In parallel, because the duration of the injection widens the error bar of the recovery time.
        times = parallel_map(self._lose, plan.targets, workers=len(plan.targets))
        return min(began for began, _ in times), max(ended for _, ended in times)

    def _lose(self, target: Target) -> tuple[float, float]:
        """Injects the fault of one target, and returns the times between which that happened."""
        began = clock.now()
        if target.kind in self._planned:
            self._planned[target.kind].lose()
        elif target.kind == _NODES:
            freeze(self._cluster)
        elif exact := self._cluster.faults.kill(target.kind, target.member):
            return exact  # without the time that the journal took
        return began, clock.now()

    def observe(self, plan: Plan) -> Observation:
        return Observation.all_of([self._is_lost(target) for target in plan.targets])

    def _is_lost(self, target: Target) -> Observation:
        if target.kind == _NODES:
            return self._is_frozen()
        if target.kind not in self._planned:
            return control_plane.is_silent(self._cluster, target)

        reachable = self._planned[target.kind].is_reachable()
        is_lost = None if reachable.holds is None else not reachable.holds
        return Observation(is_lost, reachable.seen)

    def _is_frozen(self) -> Observation:
        """Whether the API server is silent. From then on, each request to it fails at once instead of timing out."""
        cluster = self._cluster
        cluster.guard.is_lost = False  # this request must really be sent
        try:
            cluster.client.request("GET", "/version", timeout=0.5)
        except TransportError:
            cluster.guard.is_lost = True
            return Observation(holds=True, seen=f"the API server of {cluster.name} does not answer")
        return Observation(holds=False, seen=f"the API server of {cluster.name} still answers")

    def lasts(self, plan: Plan) -> bool:  # noqa: ARG002 - part of the Protocol
        return True

    def recover(self, plan: Plan) -> None:
        # The cluster comes first, since the commands of a plan may need it.
        in_order = sorted(plan.targets, key=lambda target: target.kind in self._planned)
        Plan(plan.order, tuple(in_order)).undo_each(self._give_back)

    def _give_back(self, target: Target) -> None:
        cluster = self._cluster
        if target.kind == _NODES:
            thaw(cluster)
            self._thawed_at = eventually(partial(server_time, cluster), timeout=READY_TIMEOUT)
        elif target.kind not in self._planned:
            cluster.faults.start(target.kind, target.member)
        elif target.kind in self._journal_entries:
            self._planned[target.kind].restore()
            undo.end(cluster, self._journal_entries.pop(target.kind))

    def _can_run_pods(self) -> Observation:
        """Whether pods can be scheduled and started. Just after a freeze, every status is stale, so Leases decide."""
        cluster = self._cluster
        now = self._thawed_at or server_time(cluster)
        leases = cluster.resource("coordination.k8s.io/v1", "Lease")
        for name in _LEADERS if self._thawed_at else ():
            lease = leases.find(name, "kube-system")
            if lease and age(lease, now):
                return Observation(holds=False, seen=f"{name} has not renewed its Lease")

        for name in self._ready_nodes:
            heartbeat_age = age(leases.get(name, "kube-node-lease"), now) or 0.0
            node = cluster.resource("v1", "Node").get(name)
            if heartbeat_age > _FRESH_HEARTBEAT or not is_ready(node):
                return Observation(holds=False, seen=f"node {name} is not ready")
        return Observation(holds=True, seen=f"cluster {cluster.name} is up")


def supports_freeze(cluster: ConnectedCluster) -> bool:
    """Whether the provider can freeze all nodes of the cluster."""
    return isinstance(cluster.provider.faults(cluster.state), SupportsFreezeNodes)


def require_freeze(cluster: ConnectedCluster) -> None:
    """Raises `UsageError` unless the provider can freeze all nodes of the cluster."""
    if not supports_freeze(cluster):
        problem = "this provider cannot stop a whole cluster"
        remedy = "for other clusters, define the fault in a failover plan: docs/failover.md"
        raise UsageError(problem, value=cluster.state.provider, allowed=["kind"], remedy=remedy)


def freeze(cluster: ConnectedCluster) -> None:
    """Journals the fault, and then freezes all nodes of a cluster that `supports_freeze`."""
    cluster.faults.begin(_JOURNAL_NAME)
    cast("SupportsFreezeNodes", cluster.faults.provider).freeze_nodes()


def thaw(cluster: ConnectedCluster) -> None:
    """Undoes `freeze`, and waits for the API server."""
    cluster.guard.is_lost = False
    try:
        cast("SupportsFreezeNodes", cluster.faults.provider).thaw_nodes()
        eventually(lambda: cluster.client.request("GET", "/readyz", timeout=5.0), timeout=30.0)
    except K8shaError:
        cluster.faults.heal()  # it repairs everything, but takes much longer
    cluster.faults.end(_JOURNAL_NAME)


def _components(order: ExperimentSpec) -> Sequence[str]:
    """Returns the components of the control plane that the experiment kills."""
    block = cast("WholeCluster", order.spec.cluster)
    return block.components if order.spec.action == "kill" else ()
