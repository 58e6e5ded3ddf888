"""For pods that stay Pending: which workloads compete for room, and how many more nodes would be enough.

Nodes like the existing ones are added to the copy in rounds, until the scheduler has placed every pod or more nodes
stop helping. The scheduler decides; `Capacity._plan` only estimates how many nodes to offer it.
"""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import cache, cached_property
from itertools import accumulate, chain
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes import pod_resources
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.models.nodes.new_nodes import NewNodes
from pytest_k8sha.models.scheduler.resources import thousandths
from pytest_k8sha.models.scheduler.spread_terms import required_affinity
from pytest_k8sha.whatif import unschedulable
from pytest_k8sha.whatif.outcomes import CAPACITY, Cause, ScenarioOutcome, Shortage
from pytest_k8sha.whatif.replicas import Replica, accepts

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.rescheduling import Rescheduling

MilliAmounts = Counter[str]
"""Resources in thousandths."""

_MAX_ROUNDS = 30
_PREFIX = "k8sha-added-"
_CONTESTED = {CAPACITY, "host-port"}
"""The causes that a pod may have only because another pod was scheduled first."""


def renamed(node: Object, name: str) -> Object:
    """Returns a node of the same pool, zone and size as ``node``, with another name."""
    identity = {name_of(node), labels_of(node).get(HOSTNAME)}
    labels = {key: name if value in identity else value for key, value in labels_of(node).items()}
    spec = {key: value_at(node, f"spec.{key}") for key in ("taints", "unschedulable")}
    status = {"allocatable": value_at(node, "status.allocatable") or {}}
    return {"metadata": {"name": name, "labels": labels}, "spec": spec, "status": status}


def shape(node: Object) -> str:
    """Returns a text that is equal for nodes that differ only in their name."""
    return json.dumps(renamed(node, ""), sort_keys=True)


class Capacity:
    """Adds the analysis of Pending pods to an outcome. It adds nodes to the copy, so it is a scenario's last step."""

    def __init__(self, state: Rescheduling, outcome: ScenarioOutcome) -> None:
        self._state = state
        self._source = state.source
        self._outcome = outcome
        self._pending: dict[Replica, Cause] = {}
        """The Pending pods whose loss is reported. A cause may be corrected once nodes were added."""
        for replica in state.pending:
            if replica.workload and replica.ready and (cause := state.missing[replica]):
                self._pending[replica] = cause

        self._requests = cache(_requests)
        self._added: dict[str, str] = {}
        """For each added node, the node of the source that it resembles."""
        self._unavailable = state.lost | state.cordoned

    def analyse(self) -> None:
        """Sets the cause and the mitigation of each workload with a Pending pod, and the shortage of the outcome."""
        if not self._pending:
            return

        # These three must come first, because adding nodes moves pods and corrects their causes.
        competitors = self._competitors()
        lacked_room = set(self._lacking_room())
        resizing = {replica: self._resizing(replica) for replica in self._pending}

        placed = self._place_on_new_nodes()

        one_for_each_workload = {replica.workload: replica for replica in self._pending}
        for workload, replica in one_for_each_workload.items():
            mitigation = resizing[replica] or self._autoscaler(replica, helps=replica in placed)
            effect = self._outcome.effects[workload]
            effect.cause = self._pending[replica]
            effect.mitigation = effect.mitigation or mitigation

            was_misjudged = replica in lacked_room and effect.cause.code != CAPACITY
            if not was_misjudged:
                self._mark_order_dependent(competitors.get(workload, set()), mitigation)

        short = self._lacking_room()
        if short:
            self._outcome.shortage = self._shortage(short, placed)

    def _lacking_room(self) -> list[Replica]:
        return [replica for replica, cause in self._pending.items() if cause.code == CAPACITY]

    def _place_on_new_nodes(self) -> dict[Replica, str]:
        """Returns the node of each Pending pod that the scheduler places once nodes are added."""
        unconstrained = []
        constrained = []
        for replica in self._pending:
            if unschedulable.rule_in(self._state.pending[replica]):
                constrained.append(replica)
            else:
                unconstrained.append(replica)

        # Pods that only lack room come first. They would spread over the nodes that are tried for the others.
        placed = self._add_nodes(unconstrained)
        return placed | self._add_nodes(constrained)

    def _mark_order_dependent(self, workloads: set[str], mitigation: str) -> None:
        """Records that these workloads compete for room, so that any of them may be the one that stays Pending."""
        effects = self._outcome.effects
        for name in workloads & effects.keys():
            effect = effects[name]
            if not effect.order_dependent and not effect.cause:
                effect.mitigation = mitigation
            effect.order_dependent = True

    def _shortage(self, short: list[Replica], placed: dict[Replica, str]) -> Shortage:
        resources: set[str] = set()
        for replica in short:
            resources.update(self._pending[replica].resources)

        # The number of nodes is an answer only if they took all the pods.
        used: set[str] = set()
        if all(replica in placed for replica in short):
            used = {placed[replica] for replica in short} & self._added.keys()

        # An empty text is the smallest, so there is a mitigation only if every workload has one.
        mitigation = min(self._outcome.effects[replica.workload].mitigation for replica in short)
        like = sorted(self._added[name] for name in used)
        return Shortage(len(short), tuple(sorted(resources)), len(used), mitigation, tuple(like))

    def _competitors(self) -> dict[str, set[str]]:
        """For a workload with a Pending pod: itself and the workloads whose new pods took room that it could use."""
        waiting = [replica for replica, cause in self._pending.items() if cause.code in _CONTESTED]
        if not waiting:
            return {}

        arrivals, free = self._arrivals()
        with_room = self._with_room_in_any_order(arrivals, free)
        competitors: dict[str, set[str]] = {}
        # Pods with the same nodes, requests and priority have the same rivals, and share one set of them.
        groups: dict[object, tuple[set[str], set[str]]] = {}
        for replica in waiting:
            nodes = self._source.nodes_for(replica)
            requests = self._requests(replica)
            key = nodes, tuple(requests.items()), replica.priority
            if key not in groups:
                rivals = []
                for node in nodes & free.keys():
                    if _fits(requests, free[node]):
                        rivals += arrivals[node]

                # A pod with a higher priority gets the room in any order.
                at_risk = (rival for rival in rivals if rival not in with_room)
                equals = {rival.workload for rival in at_risk if rival.priority <= replica.priority}
                groups[key] = {rival.workload for rival in rivals}, equals

            everyone, equals = groups[key]
            if any(name != replica.workload for name in everyone) or replica in self._state.victims:
                equals.add(replica.workload)
                competitors[replica.workload] = equals
        return competitors

    def _with_room_in_any_order(
        self, arrivals: dict[str, list[Replica]], free: dict[str, MilliAmounts]
    ) -> set[Replica]:
        """Returns the placed pods that would find room even as the last, such as those that request nothing."""
        placed = list(chain.from_iterable(arrivals.values()))
        requests = {}
        demand = MilliAmounts()
        for replica in (*placed, *self._state.pending):
            # A LimitRange can give the new pod requests that the old one lacks.
            new_pod = replace(replica, pod=self._state.admission.manifest(replica))
            requests[replica] = _requests(new_pod)
            demand.update(requests[replica])

        @cache
        def has_room(nodes: frozenset[str], amounts: tuple[tuple[str, int], ...]) -> bool:
            usable = nodes & free.keys()
            filled = 0
            for resource, amount in amounts:
                spare = [free[node][resource] - amount for node in usable]
                filled += _nodes_filled(spare, demand[resource] - amount)
            return filled < len(usable)

        lacks_attachments = any(
            unschedulable.ATTACHMENTS in cause.resources for cause in self._pending.values()
        )
        with_room = set()
        for replica in placed:
            if _depends_on_other_pods(replica) or (replica.claims and lacks_attachments):
                continue

            nodes = self._source.nodes_for(replica)
            if has_room(nodes, tuple(requests[replica].items())):
                with_room.add(replica)
        return with_room

    def _arrivals(self) -> tuple[dict[str, list[Replica]], dict[str, MilliAmounts]]:
        """Returns the new pods of each node that got some, and the room that the node has without them."""
        placement = self._state.placement
        arrivals = defaultdict(list)
        for replica in placement.moved:
            if self._state.is_running(replica):
                arrivals[placement.node_of(replica)].append(replica)

        free = {}
        for node in arrivals:
            stayed = [r for r in self._source.by_node[node] if r not in placement.moved]
            free[node] = self._free(node, stayed)
        return arrivals, free

    def _add_nodes(self, waiting: list[Replica]) -> dict[Replica, str]:
        """Adds nodes while the scheduler uses them, and returns the node of each pod that it placed."""
        state = self._state
        templates = self._templates
        # A lost zone still counts as a domain without pods, whatever is added elsewhere.
        if self._lost_zones:
            waiting = [
                replica for replica in waiting if self._pending[replica].code != "topology-spread"
            ]

        placed: dict[Replica, str] = {}
        tried_zones: set[str | None] = set()
        messages: dict[Replica, str] = {}
        for turn in range(_MAX_ROUNDS):
            nodes, waiting = self._plan(waiting, templates, turn)
            zones = {labels_of(node).get(ZONE) for node in nodes}
            # New nodes in these zones have already been offered without placing a pod.
            if zones <= tried_zones:
                break

            state.placement.put_nodes(nodes)
            messages = state.placement.schedule(
                {replica: state.admission.manifest(replica) for replica in waiting}
            )
            placed |= {
                replica: state.placement.node_of(replica)
                for replica in waiting
                if replica not in messages
            }
            tried_zones = tried_zones | zones if len(messages) == len(waiting) else set()
            waiting = list(messages)

        # An empty node did not help, so room was not the cause.
        for replica, message in messages.items():
            self._pending[replica] = unschedulable.rule_in(message) or self._pending[replica]
        return placed

    @cached_property
    def _lost_zones(self) -> set[str]:
        """The zones in which the scenario leaves no node. Empty if it takes single nodes, which can be replaced."""
        if self._outcome.scenario.by_node_name:
            return set()
        remaining = set(map(self._source.zone_of, self._source.nodes.keys() - self._unavailable))
        return set(map(self._source.zone_of, self._unavailable)) - remaining

    @cached_property
    def _templates(self) -> list[tuple[Object, MilliAmounts]]:
        """One new node of each type, without the room for its DaemonSets. A lost zone or pool cannot grow."""
        excluded = set() if self._outcome.scenario.by_node_name else self._unavailable
        by_shape = {}
        for node in self._source.inventory.nodes:
            if name_of(node) not in excluded:
                by_shape[shape(node)] = node

        templates = []
        for node in by_shape.values():
            name = name_of(node)
            free = self._free(name, filter(_takes_room_on_new_node, self._source.by_node[name]))
            allocatable = {resource: f"{max(0, amount)}m" for resource, amount in free.items()}
            template = renamed(node, _PREFIX + name) | {"status": {"allocatable": allocatable}}
            templates.append((template, free))
        return templates

    def _plan(
        self, replicas: list[Replica], templates: list[tuple[Object, MilliAmounts]], turn: int
    ) -> tuple[list[Object], list[Replica]]:
        """Packs pods onto new nodes: first fit, largest pod first.

        Returns the nodes, and the replicas for which a type of node exists.
        """

        def largest_first(replica: Replica) -> tuple[int, int]:
            requests = self._requests(replica)
            return -requests["cpu"], -requests["memory"]

        nodes: list[tuple[Object, MilliAmounts]] = []
        planned = []
        for replica in sorted(replicas, key=largest_first):
            choice = next(self._suitable(replica, nodes), None)
            if choice is None:
                suitable = list(self._suitable(replica, templates))
                if not suitable:
                    continue
                choice = self._new_node(suitable, turn + len(nodes))
                nodes.append(choice)

            _, free = choice
            free.subtract(self._requests(replica))
            planned.append(replica)

        return [node for node, _ in nodes], planned

    def _suitable(
        self, replica: Replica, nodes: list[tuple[Object, MilliAmounts]]
    ) -> Iterator[tuple[Object, MilliAmounts]]:
        """Yields those of the nodes, with their free resources, that accept a pod and have room for it."""
        requests = self._requests(replica)
        constraints = self._source.constraints(replica)
        for node, free in nodes:
            if _fits(requests, free) and accepts(node, *constraints):
                yield node, free

    def _new_node(
        self, templates: list[tuple[Object, MilliAmounts]], turn: int
    ) -> tuple[Object, MilliAmounts]:
        """Returns a node of the largest type of one zone. The zones take turns."""
        largest = {}
        for template, free in sorted(templates, key=lambda pair: pair[1]["cpu"]):
            largest[labels_of(template).get(ZONE)] = template, free

        template, free = list(largest.values())[turn % len(largest)]
        name = f"{_PREFIX}{len(self._added)}"
        self._added[name] = name_of(template).removeprefix(_PREFIX)
        return renamed(template, name), free.copy()

    @cached_property
    def _new_nodes(self) -> NewNodes:
        return NewNodes(self._source.inventory)

    def _resizing(self, replica: Replica) -> str:
        """Returns how a node may get more CPU or memory for a Pending pod; empty if it lacks something else."""
        cause = self._pending[replica]
        if cause.code != CAPACITY or not {"CPU", "memory"}.issuperset(cause.resources):
            return ""
        return self._new_nodes.resizing(self._source.nodes_for(replica) - self._unavailable)

    def _autoscaler(self, replica: Replica, *, helps: bool) -> str:
        """Names the node autoscaler that may make room for a pod. ``helps``: a node of an existing type did."""
        if not helps and self._pending[replica].code not in {CAPACITY, "node-affinity"}:
            return ""

        zones = set() if helps else self._lost_zones
        spec = {key: value for key, value in replica.pod["spec"].items() if key != "nodeName"}
        if not (helps or self._new_nodes.offer(spec, self._source.constraints(replica)[1:])):
            return ""

        for name, autoscaler in self._new_nodes.autoscalers.by_name.items():
            growth = autoscaler.growth(spec, ZONE if zones else HOSTNAME, zones, 1)
            if growth.domains or growth.possibly or (helps and autoscaler.has_unknown_groups):
                return f"{name} may add nodes"
        return ""

    def _free(self, node: str, replicas: Iterable[Replica]) -> MilliAmounts:
        """Returns the resources that a node has left with these pods on it."""
        allocatable = value_at(self._source.nodes[node], "status.allocatable")
        free = Counter(thousandths(pod_resources.amounts(allocatable)))
        for replica in replicas:
            free.subtract(self._requests(replica))
        return free


def _requests(replica: Replica) -> MilliAmounts:
    requests = pod_resources.requests(replica.pod["spec"])
    return Counter({"pods": 1000} | thousandths(requests))


def _nodes_filled(spare: list[int], demand: int) -> int:
    """Returns on how many nodes, at most, a total ``demand`` can take more than the ``spare`` amount."""
    needed = sorted(max(0, amount + 1) for amount in spare)
    return sum(total <= demand for total in accumulate(needed))


def _depends_on_other_pods(replica: Replica) -> bool:
    """Whether other pods can keep a pod from a node that has room for it."""
    spec = replica.pod["spec"]
    for container in all_containers(spec):
        if any(port.get("hostPort") for port in container.get("ports") or ()):
            return True

    constraints = spec.get("topologySpreadConstraints") or ()
    if any(item.get("whenUnsatisfiable") == "DoNotSchedule" for item in constraints):
        return True
    return any(required_affinity(spec, rule) for rule in ("podAffinity", "podAntiAffinity"))


def _fits(requests: MilliAmounts, free: MilliAmounts) -> bool:
    return all(amount <= free[name] for name, amount in requests.items())


def _takes_room_on_new_node(replica: Replica) -> bool:
    """Whether each node of its type has such a pod, and the pod does not shrink to make room for others."""
    return replica.belongs_to_node and not (replica.node_bound and replica.node_bound.shrinking)
