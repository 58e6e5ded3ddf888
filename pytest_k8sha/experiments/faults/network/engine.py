"""The engine of partitions, delays and packet loss, between pods, nodes or clusters.

All other traffic continues, so clients still reach the targets. That is how a split brain happens.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from types import MappingProxyType
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.experiments.faults import preflight
from pytest_k8sha.experiments.faults.engine import Candidates, Observation, Plan, Target
from pytest_k8sha.experiments.faults.engines.nodes import NodesEngine
from pytest_k8sha.experiments.faults.engines.pods import PodsEngine
from pytest_k8sha.experiments.faults.experiment import running_on
from pytest_k8sha.experiments.faults.namespaces import with_fields
from pytest_k8sha.experiments.faults.network import filters, sides
from pytest_k8sha.experiments.faults.network.filters import AgentFilter, Filter
from pytest_k8sha.experiments.faults.network.meter import Effect, NetworkMeter
from pytest_k8sha.experiments.faults.network.rules import RuleKeeper
from pytest_k8sha.experiments.faults.network.sides import Host, PodSides, Sides
from pytest_k8sha.models.nodes.node_roles import is_control_plane

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.faults.selection import Nodes
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec, Spec

MAX_GAP = 15.0
"""If a new pod may have been without the fault for more seconds than this, the fault counts as interrupted."""


class NetworkEngine:
    """Runs the actions ``partition``, ``delay`` and ``loss`` (see `pytest_k8sha.experiments.faults.engine`).

    ``clusters`` are those that ``from.cluster`` can name. The pods ``remote`` are on the other side too, but are
    neither measured nor followed.
    """

    name = "network"

    def __init__(
        self,
        cluster: ConnectedCluster,
        clusters: Mapping[str, ConnectedCluster] = MappingProxyType({}),
        remote: Sequence[Object] = (),
    ) -> None:
        self._cluster = cluster
        self._clusters = clusters
        self._remote = remote
        self._pods_engine = PodsEngine(cluster)
        self._nodes_engine = NodesEngine(cluster)
        self._nodes: Nodes | None = None
        self._keeper: RuleKeeper | None = None

    def resolve(self, order: ExperimentSpec) -> Candidates:
        other = order.spec.other_side
        if other and other.block != order.spec.block:
            problem = f"{order.name}: this `from` needs targets that are {other.block}"
            raise UsageError(problem, value=order.spec.block)

        self._filter = _filter_for(self._cluster, order.spec)
        if order.spec.nodes:
            return self._resolve_nodes(order)
        return self._resolve_pods(order)

    def _resolve_pods(self, order: ExperimentSpec) -> Candidates:
        spec = order.spec
        candidates = self._pods_engine.resolve(order)
        chosen = preflight.choose(candidates.targets, spec.choice, spec.seed)
        if not chosen:
            return candidates

        pods = self._running_pods(target.namespace for target in chosen)
        targets = [pod for pod in pods if preflight.pod_target(pod) in chosen]
        other = spec.other_side
        if other is None:
            workloads = set(map(preflight.workload_key, targets))
            matching = [
                pod
                for pod in pods
                if preflight.workload_key(pod) in workloads
                or preflight.pod_target(pod) in candidates.targets
            ]
        elif other.pods:
            matching = preflight.fitting_pods(self._running_pods(other.pods.namespaces), other.pods)
        else:
            matching = []

        peers = [pod for pod in matching if preflight.pod_target(pod) not in chosen]
        if other is None and len(matching) < 2:
            instead = f"{chosen[0]} has no other member, so name the other side"
            return replace(candidates, targets=(), instead=instead)
        if other and other.pods and not peers:
            return replace(
                candidates, targets=(), instead="`from.pods` matches no other running pod"
            )
        _reject_host_network([*targets, *peers])

        others = [sides.api_server_host(self._cluster)] if other and other.api_server else []
        for host in map(sides.pod_host, self._remote):
            others.append(Host(host.name, tuple(replace(item, port=0) for item in host.addresses)))

        self._sides = PodSides(self._cluster, targets, peers, others).current
        return replace(candidates, beside=tuple(map(preflight.pod_target, peers)))

    def _resolve_nodes(self, order: ExperimentSpec) -> Candidates:
        spec = order.spec
        other = spec.other_side
        nodes = self._cluster.resource("v1", "Node").list()
        selection = spec.nodes
        if (
            other
            and other.cluster
            and selection
            and not selection.model_dump(exclude_defaults=True)
        ):
            everything = {"names": tuple(map(name_of, nodes))}  # with the control plane
            selection = selection.model_copy(update=everything)

        self._nodes = selection
        candidates = self._nodes_engine.resolve(_on_nodes(order, selection))
        chosen = preflight.choose(candidates.targets, spec.choice, spec.seed)
        targets = [node for node in nodes if name_of(node) in {target.name for target in chosen}]

        if other and other.cluster:
            peers = [sides.cluster_host(self._other_cluster(other.cluster), nodes)]
        else:
            peers = self._peer_nodes(order, targets, nodes)
        if targets and not peers:
            return replace(candidates, targets=(), instead="the other side has no node")

        fixed = Sides(list(map(sides.node_host, targets)), peers)
        self._sides = lambda: fixed
        return candidates

    def _peer_nodes(
        self, order: ExperimentSpec, targets: list[Object], nodes: list[Object]
    ) -> list[Host]:
        other = order.spec.other_side
        peers = [node for node in nodes if node not in targets]
        if other and other.nodes:
            matching = self._nodes_engine.resolve(_on_nodes(order, other.nodes)).targets
            peers = [node for node in peers if name_of(node) in {item.name for item in matching}]

        hosts = list(map(sides.node_host, peers))
        if order.spec.action == "partition":
            if any(map(is_control_plane, targets)):
                problem = f"{order.name}: a control plane node cannot be the target of a partition"
                raise UsageError(problem, remedy="swap the two sides")
            # From its port, the provider finds the other addresses at which a kubelet reaches the API server.
            if any(map(is_control_plane, peers)):
                hosts.append(Host("the API server", tuple(sides.api_endpoints(self._cluster))))
        return hosts

    def _other_cluster(self, name: str) -> ConnectedCluster:
        others = self._clusters.keys() - {self._cluster.name}
        if name not in others:
            raise UsageError("there is no other cluster of this name", value=name, allowed=others)
        return self._clusters[name]

    def _running_pods(self, namespaces: Iterable[str]) -> list[Object]:
        resource = self._cluster.resource("v1", "Pod")
        pods = [pod for name in sorted(set(namespaces)) for pod in resource.list(name)]
        return list(filter(preflight.runs, pods))

    def risks(self, order: ExperimentSpec, chosen: tuple[Target, ...]) -> Mapping[str, list[str]]:
        engine = self._nodes_engine if order.spec.nodes else self._pods_engine
        risks = engine.risks(order, chosen)
        if order.spec.action == "partition":
            return risks
        # The pods keep serving.
        return {name: risks[name] for name in ("system", "empty") if name in risks}

    def steady(self, order: ExperimentSpec) -> Observation:
        if order.spec.nodes:
            return self._nodes_engine.steady(_on_nodes(order, self._nodes))
        return self._pods_engine.steady(order)

    def inject(self, plan: Plan) -> None:
        """Measures the baseline, sets the rules, and starts to follow the pods."""
        spec = plan.order.spec
        # It is stored first, so that `recover` also undoes a fault that failed halfway.
        keeper = self._keeper = RuleKeeper(self._filter, self._sides, spec)
        current = self._sides()
        if isinstance(self._filter, AgentFilter):
            self._filter.agents.start(self._agent_nodes(current))

        is_between_targets = current.targets == current.peers
        directions = 2 if spec.direction == "both" or is_between_targets else 1
        effect = Effect(directions * (spec.latency or 0.0), 1 - (1 - _loss(spec)) ** directions)
        is_nested = len(running_on(self._cluster)) > 1
        self._meter = NetworkMeter(self._sides, self._filter, effect, partly=is_nested)
        self._meter.before()
        keeper.start()

    def _agent_nodes(self, current: Sides) -> set[str]:
        """An agent takes seconds to start. So in a test cluster, it is already there when a pod moves to its node."""
        nodes = self._cluster.resource("v1", "Node").list()
        ready = {name_of(node) for node in nodes if is_ready(node)}
        if self._cluster.state.made:
            return ready
        return ready & {host.node for host in (*current.targets, *current.peers)}

    def observe(self, plan: Plan) -> Observation:  # noqa: ARG002 - part of the Protocol
        assert self._keeper is not None  # noqa: S101 - set by `inject`
        self._keeper.update()
        if self._keeper.gap > MAX_GAP:
            return Observation(holds=False, seen=self._keeper.describe_gap())
        return self._meter.look()

    def lasts(self, plan: Plan) -> bool:  # noqa: ARG002 - part of the Protocol
        return True

    def recover(self, plan: Plan) -> str | None:  # noqa: ARG002 - part of the Protocol
        keeper = self._keeper
        if keeper is None:
            return None

        keeper.stop()
        return keeper.describe_gap() if keeper.gap else None


def _filter_for(cluster: ConnectedCluster, spec: Spec) -> Filter:
    """Raises `NotEvaluated` if nothing can inject the fault on this cluster."""
    if spec.latency == 0:
        raise UsageError("a delay needs a latency above zero, such as 100ms")
    if spec.nodes:
        # Elsewhere, a node may have pods outside its CIDRs, whose packets would pass.
        filters.require_provider_partitions(cluster)

    has_provider = not cluster.capabilities.missing([filters.CAPABILITY])
    if spec.action == "partition" and (has_provider or spec.direction == "both"):
        partitioner = filters.partitioner_of(cluster)
        if partitioner:
            return filters.BackendFilter(partitioner)
        return filters.ProviderFilter(cluster)

    cluster.require_real_pods(spec.action)
    return AgentFilter(cluster, spec.latency or 0.0, _loss(spec))


def _loss(spec: Spec) -> float:
    """Returns the share of the packets that is dropped in each direction of the fault."""
    return 1.0 if spec.action == "partition" else (spec.loss or 0.0) / 100


def _on_nodes(order: ExperimentSpec, nodes: Nodes | None) -> ExperimentSpec:
    """Returns a spec with which `NodesEngine` only selects these nodes."""
    return with_fields(order, {"nodes": nodes, "action": "cordon"})


def _reject_host_network(pods: Sequence[Object]) -> None:
    for pod in pods:
        if pod["spec"].get("hostNetwork"):
            raise Inconclusive(
                f"{preflight.pod_target(pod)} uses its node's network, so its packets cannot be told apart"
            )
