"""Node faults: power loss, a stopped kubelet, a partition from the API server, cordon and drain."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.cleanup.undo import Undo
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, RequestError, UsageError
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.disruption_budgets import is_by_budget
from pytest_k8sha.core.kubernetes.node_status import is_cordoned
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.owners import stays_on_node
from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.core.kubernetes.taints import untolerated
from pytest_k8sha.core.kubernetes.well_known_labels import CONTROL_PLANE, ZONE
from pytest_k8sha.experiments.faults import preflight
from pytest_k8sha.experiments.faults.engine import Candidates, Observation, Plan, Target
from pytest_k8sha.experiments.faults.engines.blocking_budgets import Blockage, BlockingBudgets
from pytest_k8sha.experiments.faults.engines.pods import evict
from pytest_k8sha.experiments.faults.network.filters import require_provider_partitions
from pytest_k8sha.experiments.faults.network.sides import api_endpoints
from pytest_k8sha.experiments.faults.spec import ExperimentSpec, experiment_spec
from pytest_k8sha.models.nodes import node_roles

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.faults.selection import Nodes


MERGE = "application/merge-patch+json"

CONDITION_TAINT_PREFIX = "node.kubernetes.io/"
"""The prefix of the taints that Kubernetes adds and removes according to node conditions."""


def node_fault_spec(name: str, action: str, nodes: Iterable[str], within: float) -> ExperimentSpec:
    """Returns the spec of a fault on these nodes, whose effect must be verified ``within`` that many seconds. It
    accepts outages and PodDisruptionBudget violations, because the calling check reports them."""
    accept = ["outage", "budget", "foreign"]
    timeouts = {"proveWithin": f"{within:g}s", "recoverWithin": "180s"}
    return experiment_spec(
        name, action, nodes={"names": sorted(nodes)}, blastRadius="100%", accept=accept, **timeouts
    )


class NodesEngine:
    """Stops nodes and kubelets, and cordons and drains nodes (see `pytest_k8sha.experiments.faults.engine`).

    After a drain, ``blocked`` has the pods that could not be evicted, with the last response of the API server. Such a
    drain does not count as injected, unless ``partly`` is set because the caller evaluates those pods. ``blockages``
    has the pods that a PodDisruptionBudget blocks permanently. The drain does not wait for them. With
    ``only`` (namespaces and names), a drain evicts no other pods, like ``kubectl drain --pod-selector``.
    """

    name = "nodes"

    def __init__(
        self,
        cluster: ConnectedCluster,
        *,
        partly: bool = False,
        only: Collection[tuple[str, str]] = (),
    ) -> None:
        self._cluster = cluster
        self._partly = partly
        self._only = only
        self._entries: dict[str, int] = {}
        """The journal entry of each node that this engine has cordoned."""
        self._waiting: set[Target] = set()
        """The pods that the drain has yet to evict."""
        self._refused: set[Target] = set()
        """The pending pods whose last eviction a PodDisruptionBudget refused."""
        self._window = clock.Deadline(0)
        self._taints: dict[str, set[str]] = {}
        """The permanent taints of each node when the targets were resolved."""
        self.blocked: dict[Target, str] = {}
        self.blockages: dict[Target, Blockage] = {}
        self._budgets = BlockingBudgets(cluster, ())
        self.evicted: dict[Target, float] = {}
        """When the API server accepted each eviction, on the monotonic clock."""
        self.left: list[Target] = []
        """Pods that the drain skips, because no controller would recreate them."""

    def resolve(self, order: ExperimentSpec) -> Candidates:
        """Returns the ready nodes that match the spec, and records the taints that each node has before the fault."""
        selection = _selection_of(order)
        nodes = self._cluster.resource("v1", "Node").list()
        names = [node["metadata"]["name"] for node in nodes]
        unknown = set(selection.names) - set(names)
        if unknown:
            problem = f"{order.name}: cluster {self._cluster.name} has no such node"
            raise UsageError(problem, value=", ".join(sorted(unknown)), allowed=names)

        matching = [node for node in nodes if _fits(node, selection)]
        if order.spec.action == "partition":
            require_provider_partitions(self._cluster)
            if any(node_roles.is_control_plane(node) for node in matching):
                raise UsageError(
                    f"{order.name}: a control plane node cannot be partitioned from its own API server"
                )

        self._taints = {name_of(node): _configured_taints(node) for node in nodes}

        targets = []
        for node in matching:
            if is_ready(node):
                targets.append(
                    Target("Node", node["metadata"]["name"], uid=node["metadata"]["uid"])
                )

        instead = "" if targets else _why_no_target(selection, nodes)
        return Candidates(tuple(targets), len(nodes), "nodes", instead)

    def risks(self, order: ExperimentSpec, chosen: tuple[Target, ...]) -> Mapping[str, list[str]]:
        if order.spec.action == "cordon":
            return {}

        pods = self._cluster.resource("v1", "Pod").list()
        lost = {t.name for t in chosen}
        if order.spec.action == "drain":
            # A drain leaves the pods without a controller in place.
            pods = [p for p in pods if preflight.owner_of(p)]

        budgets = self._cluster.resource("policy/v1", "PodDisruptionBudget").list()
        on_nodes = [p for p in pods if p["spec"].get("nodeName") in lost]
        uids = [p["metadata"]["uid"] for p in on_nodes if not stays_on_node(p)]
        risks = preflight.pod_risks([p for p in pods if preflight.runs(p)], budgets, uids)
        del risks["system"]  # every node runs system pods
        if order.spec.action == "drain":
            del risks["budget"]  # the eviction API enforces budgets
        return risks

    def steady(self, order: ExperimentSpec) -> Observation:
        """Whether every selected node is Ready and has no new taints. A dedicated node may keep the taints that it
        had."""
        selection = _selection_of(order)
        nodes = [n for n in self._cluster.resource("v1", "Node").list() if _fits(n, selection)]
        for node in nodes:
            name = node["metadata"]["name"]
            taints = _taints(node) - {CONTROL_PLANE} - self._taints.get(name, set())
            if not is_ready(node) or taints:
                reason = f"taints {', '.join(sorted(taints))}" if is_ready(node) else "not Ready"
                return Observation(holds=False, seen=f"node {name}: {reason}")

        return Observation(
            holds=bool(nodes) or None, seen=f"{len(nodes)} nodes are Ready and schedulable"
        )

    def inject(self, plan: Plan) -> None:
        action = plan.order.spec.action
        for target in plan.targets:
            match action:
                case "stop":
                    self._cluster.faults.stop_heartbeat(target.name)
                case "stop-kubelet":
                    self._cluster.faults.stop_kubelet(target.name)
                case "partition":
                    addresses = api_endpoints(self._cluster)
                    direction = plan.order.spec.direction
                    self._cluster.faults.partition(target.name, "", addresses, "", direction)
                case "cordon" | "drain":
                    self._cordon(target.name)
                case _:
                    raise UsageError("this engine has no such action", value=action)

        if action == "drain":
            self._window = clock.Deadline(plan.order.spec.prove_within)
            pods = self._cluster.resource("v1", "Pod").list()
            self._waiting = self._pods_to_evict(plan, pods)
            self._budgets = BlockingBudgets(self._cluster, pods)

    def observe(self, plan: Plan) -> Observation:
        """Whether the cluster has noticed the lost nodes, or the drain has evicted all pods.

        Evictions are sent from here, so that the abort condition is evaluated between attempts.
        """
        action = plan.order.spec.action
        for target in plan.targets:
            node = self._cluster.resource("v1", "Node").find(target.name)
            if node is None:
                return Observation(holds=None, seen=f"{target} no longer exists")
            if action in {"cordon", "drain"}:
                if not is_cordoned(node):
                    return Observation(holds=False, seen=f"{target} is still schedulable")
            elif is_ready(node):
                return Observation(holds=False, seen=f"{target} is Ready")

        if action == "drain":
            return self._drain(plan)

        state = "is unschedulable" if action == "cordon" else "is not Ready"
        return Observation(holds=True, seen=f"{plan.names} {state}")

    def lasts(self, plan: Plan) -> bool:  # noqa: ARG002 - part of the Protocol
        return True

    def recover(self, plan: Plan) -> None:
        match plan.order.spec.action:
            case "stop":
                plan.undo_each(lambda target: self._cluster.faults.resume_heartbeat(target.name))
            case "stop-kubelet":
                plan.undo_each(lambda target: self._cluster.faults.start_kubelet(target.name))
            case "partition":
                plan.undo_each(lambda target: self._cluster.faults.rejoin(target.name, ""))
            case _:  # API requests only, so this works without a provider
                plan.undo_each(lambda target: self._uncordon(target.name))

    def _cordon(self, node: str) -> None:
        uncordon = Undo("PATCH", f"/api/v1/nodes/{node}", {"spec": {"unschedulable": None}}, MERGE)
        self._entries[node] = undo.begin(self._cluster, f"Node {node}", [uncordon])
        self._cluster.resource("v1", "Node").patch(node, {"spec": {"unschedulable": True}})

    def _uncordon(self, node: str) -> None:
        if node in self._entries:
            self._cluster.resource("v1", "Node").patch(node, {"spec": {"unschedulable": None}})
            undo.end(self._cluster, self._entries.pop(node))

    def _pods_to_evict(self, plan: Plan, pods: list[Object]) -> set[Target]:
        """Returns the pods to evict. Pods without a controller go to `left`, as with `kubectl drain`."""
        names = {target.name for target in plan.targets}
        on_nodes = [p for p in pods if p["spec"].get("nodeName") in names]
        evictable = [p for p in on_nodes if not stays_on_node(p) and preflight.runs(p)]
        if self._only:
            evictable = [
                p
                for p in evictable
                if (p["metadata"]["namespace"], p["metadata"]["name"]) in self._only
            ]

        self.left = sorted(preflight.pod_target(p) for p in evictable if not preflight.owner_of(p))
        return {preflight.pod_target(p) for p in evictable if preflight.owner_of(p)}

    def _drain(self, plan: Plan) -> Observation:
        """Retries the pending evictions, including those that a budget refused, until ``proveWithin`` has passed. Pods
        that remain are reported in ``blocked``."""
        if not (self._window.passed and self.blocked):  # try each pod at least once
            self._evict()

        self.blockages = self._budgets.permanent(self._refused, timed_out=self._window.passed)
        if self.blockages and not self._partly:
            reasons = dict.fromkeys(
                f"{b.reason}; remedy: {b.remedy}" for b in self.blockages.values()
            )
            problem = f"the drain of {plan.names} cannot finish: {'; '.join(reasons)}"
            return Observation(holds=False, seen=problem, blocked=True)

        description = f"{plan.names} is cordoned, and {len(self.evicted)} pods were evicted"
        if self.left:
            description += (
                f"; not evicted, because they have no controller: {', '.join(map(str, self.left))}"
            )

        if self.blocked:
            why = "; ".join(
                f"{target}: {reason}" for target, reason in sorted(self.blocked.items())
            )
            ended = self._window.passed or self.blocked.keys() <= self.blockages.keys()
            return Observation(
                self._partly and ended, f"{description}; could not be evicted: {why}"
            )

        return Observation(bool(self.evicted) or self._partly, description)

    def _evict(self) -> None:
        """Tries once to evict each pending pod, and records the response."""
        for target in sorted(self._waiting):
            self._refused.discard(target)
            try:
                evict(self._cluster.client, target.name, target.namespace, uid=target.uid)
            except ApiError as error:
                self.blocked[target] = f"{error.status} {error.why}"
                if is_by_budget(error):
                    self._refused.add(target)
            except RequestError as error:
                self.blocked[target] = str(error)
            else:
                self.evicted[target] = clock.now()
                self.blocked.pop(target, None)
                self._waiting.discard(target)


def _taints(node: Object) -> set[str]:
    """Returns the keys of the taints that prevent scheduling."""
    return {taint["key"] for taint in untolerated(node, tolerations=())}


def _configured_taints(node: Object) -> set[str]:
    """Like `_taints`, without those that Kubernetes adds and removes for the conditions of the node."""
    return {key for key in _taints(node) if not key.startswith(CONDITION_TAINT_PREFIX)}


def _fits(node: Object, selection: Nodes) -> bool:
    """Whether a selection matches a node. It matches a control plane node only by name."""
    labels = labels_of(node)
    if selection.names:
        return node["metadata"]["name"] in selection.names
    if node_roles.is_control_plane(node):
        return False
    if selection.zone and labels.get(ZONE) != selection.zone:
        return False

    return selects(selection.selector.as_labels(), labels)


def _why_no_target(selection: Nodes, nodes: list[Object]) -> str:
    zones = {labels_of(node).get(ZONE, "") for node in nodes} - {""}
    if selection.zone and selection.zone not in zones:
        return f"no such zone {selection.zone}; there are {preflight.join_names(zones)}"
    names = preflight.join_names(node["metadata"]["name"] for node in nodes)
    return f"no Ready node has these labels; there are {names}"


def _selection_of(experiment: ExperimentSpec) -> Nodes:
    if experiment.spec.nodes is None:
        raise UsageError(
            f"{experiment.name}: this engine needs the block `nodes`", value=experiment.spec.block
        )
    return experiment.spec.nodes
