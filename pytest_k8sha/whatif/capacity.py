"""For pods that stay Pending: which workloads compete for room, and how many more nodes would be enough."""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import Iterable
from functools import cache, cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import quantity
from pytest_k8sha.clusters.kube.objects import labels_of, name_of, value_at
from pytest_k8sha.rules.workloads import pod_resources
from pytest_k8sha.rules.workloads.model import HOST, ZONE
from pytest_k8sha.rules.workloads.new_nodes import NewNodes
from pytest_k8sha.whatif import unschedulable
from pytest_k8sha.whatif.outcomes import CAPACITY, Outcome, Shortage
from pytest_k8sha.whatif.replicas import Replica, accepts

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.resources import Object
    from pytest_k8sha.whatif.rescheduling import Rescheduling

Amounts = Counter[str]
"""Resources in thousandths."""

_MAX_ROUNDS = 30
_PREFIX = "k8sha-added-"


def renamed(node: Object, name: str) -> Object:
    """A node of the same pool and zone."""
    identity = {name_of(node), labels_of(node).get(HOST)}
    labels = {key: name if value in identity else value for key, value in labels_of(node).items()}
    spec = {key: value_at(node, f"spec.{key}") for key in ("taints", "unschedulable")}
    status = {"allocatable": value_at(node, "status.allocatable") or {}}
    return {"metadata": {"name": name, "labels": labels}, "spec": spec, "status": status}


def shape(node: Object) -> str:
    """Equal for nodes that differ only in their name."""
    return json.dumps(renamed(node, ""), sort_keys=True)


class Capacity:
    """Completes an outcome. It adds nodes to the copy, so it is the last step of a scenario."""

    def __init__(self, state: Rescheduling, outcome: Outcome) -> None:
        self._state = state
        self._source = state.source
        self._outcome = outcome
        self._pending = {
            r: cause
            for r in state.pending
            if r.workload and r.ready and (cause := state.missing[r])
        }
        self._requests = cache(_requests)
        self._added: dict[str, str] = {}
        """For each added node, the node of the source that it resembles."""
        self._unavailable = state.lost | state.cordoned

    def analyse(self) -> None:
        if not self._pending:
            return

        effects = self._outcome.effects
        competitors = self._competitors()
        lacked_room = {
            replica for replica, cause in self._pending.items() if cause.code == CAPACITY
        }
        resizing = {replica: self._resizing(replica) for replica in self._pending}
        # Pods that only lack room come first. They would spread over the nodes that are tried for the others.
        constrained = {
            r: None for r in self._pending if unschedulable.rule_in(self._state.pending[r])
        }
        placed = self._add_nodes(
            [r for r in self._pending if r not in constrained]
        ) | self._add_nodes([*constrained])
        autoscaler = {}
        for workload, replica in {replica.workload: replica for replica in self._pending}.items():
            effect = effects[workload]
            effect.cause = self._pending[replica]
            autoscaler[workload] = resizing[replica] or self._autoscaler(
                replica, helps=replica in placed
            )
            effect.mitigation = effect.mitigation or autoscaler[workload]
            if replica in lacked_room and effect.cause.code != CAPACITY:
                continue

            for name in competitors.get(workload, set()) & effects.keys():
                if not effects[name].order_dependent and not effects[name].cause:
                    effects[name].mitigation = autoscaler[workload]
                effects[name].order_dependent = True

        short = [replica for replica, cause in self._pending.items() if cause.code == CAPACITY]
        if short:
            resources = sorted(
                {name for replica in short for name in self._pending[replica].resources}
            )
            used = (
                {placed[r] for r in short} & self._added.keys()
                if all(r in placed for r in short)
                else set()
            )
            like = tuple(sorted(self._added[name] for name in used))
            mitigations = [effects[replica.workload].mitigation for replica in short]
            self._outcome.shortage = Shortage(
                len(short), tuple(resources), len(used), min(mitigations), like
            )

    def _competitors(self) -> dict[str, set[str]]:
        """For a workload with a Pending pod: itself and the workloads whose new pods took room that it could use."""
        if not any(cause.code in {CAPACITY, "host-port"} for cause in self._pending.values()):
            return {}

        placement = self._state.placement
        arrivals = defaultdict(list)
        for replica in filter(self._state.is_running, placement.moved):
            arrivals[placement.node_of(replica)].append(replica)

        free = {
            node: self._free(
                node, (r for r in self._source.by_node[node] if r not in placement.moved)
            )
            for node in arrivals
        }
        competitors: dict[str, set[str]] = {}
        groups: dict[object, tuple[set[str], set[str]]] = {}
        for replica, cause in self._pending.items():
            if cause.code not in {CAPACITY, "host-port"}:
                continue

            nodes = self._source.matching(*self._source.constraints(replica))
            requests = self._requests(replica)
            key = nodes, tuple(requests.items()), replica.priority
            if key not in groups:
                rivals = [
                    r
                    for node in nodes & free.keys()
                    if _fits(requests, free[node])
                    for r in arrivals[node]
                ]
                equals = {rival.workload for rival in rivals if rival.priority <= replica.priority}
                groups[key] = {rival.workload for rival in rivals}, equals

            everyone, equals = groups[key]
            if any(name != replica.workload for name in everyone) or replica in self._state.victims:
                equals.add(replica.workload)
                competitors[replica.workload] = equals
        return competitors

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
        if self._outcome.scenario.by_node_name:
            return set()
        remaining = set(map(self._source.zone_of, self._source.nodes.keys() - self._unavailable))
        return set(map(self._source.zone_of, self._unavailable)) - remaining

    @cached_property
    def _templates(self) -> list[tuple[Object, Amounts]]:
        """One new node of each type, without the room for its DaemonSets. A lost zone or pool cannot grow."""
        excluded = set() if self._outcome.scenario.by_node_name else self._unavailable
        nodes = {
            shape(node): node
            for node in self._source.inventory.nodes
            if name_of(node) not in excluded
        }
        templates = []
        for node in nodes.values():
            fixed = (r for r in self._source.by_node[name_of(node)] if r.belongs_to_node)
            free = self._free(
                name_of(node), (r for r in fixed if not (r.node_bound and r.node_bound.shrinking))
            )
            allocatable = {name: f"{max(0, amount)}m" for name, amount in free.items()}
            templates.append(
                (
                    {
                        **renamed(node, _PREFIX + name_of(node)),
                        "status": {"allocatable": allocatable},
                    },
                    free,
                )
            )
        return templates

    def _plan(
        self, replicas: list[Replica], templates: list[tuple[Object, Amounts]], turn: int
    ) -> tuple[list[Object], list[Replica]]:
        """First fit, largest pod first. Returns the new nodes, and the replicas for which a type of node exists."""
        nodes: list[tuple[Object, Amounts]] = []
        planned = []
        for replica in sorted(
            replicas, key=lambda r: (-self._requests(r)["cpu"], -self._requests(r)["memory"])
        ):
            requests = self._requests(replica)
            constraints = self._source.constraints(replica)
            room = next(
                (
                    free
                    for node, free in nodes
                    if _fits(requests, free) and accepts(node, *constraints)
                ),
                None,
            )
            if room is None:
                suitable = [
                    (n, free)
                    for n, free in templates
                    if _fits(requests, free) and accepts(n, *constraints)
                ]
                if not suitable:
                    continue

                largest = {
                    labels_of(n).get(ZONE): (n, free)
                    for n, free in sorted(suitable, key=lambda t: t[1]["cpu"])
                }
                template, free = list(largest.values())[(turn + len(nodes)) % len(largest)]
                room = free.copy()
                name = f"{_PREFIX}{len(self._added)}"
                self._added[name] = name_of(template).removeprefix(_PREFIX)
                nodes.append((renamed(template, name), room))

            room.subtract(requests)
            planned.append(replica)

        return [node for node, _ in nodes], planned

    @cached_property
    def _new_nodes(self) -> NewNodes:
        return NewNodes(self._source.inventory)

    def _resizing(self, replica: Replica) -> str:
        cause = self._pending[replica]
        if cause.code != CAPACITY or not {"CPU", "memory"}.issuperset(cause.resources):
            return ""
        return self._new_nodes.resizing(
            self._source.matching(*self._source.constraints(replica)) - self._unavailable
        )

    def _autoscaler(self, replica: Replica, *, helps: bool) -> str:
        """Names the node autoscaler that may make room for a pod. ``helps``: a node of an existing type did."""
        if not helps and self._pending[replica].code not in {CAPACITY, "node-affinity"}:
            return ""

        zones = set() if helps else self._lost_zones
        spec = {key: value for key, value in replica.pod["spec"].items() if key != "nodeName"}
        if not (helps or self._new_nodes.offer(spec, self._source.constraints(replica)[1:])):
            return ""

        for name, autoscaler in self._new_nodes.autoscalers.by_name.items():
            growth = autoscaler.growth(spec, ZONE if zones else HOST, zones, 1)
            if growth.domains or growth.possibly or (helps and autoscaler.has_unknown_groups):
                return f"{name} may add nodes"
        return ""

    def _free(self, node: str, replicas: Iterable[Replica]) -> Amounts:
        allocatable = value_at(self._source.nodes[node], "status.allocatable") or {}
        free = Counter(
            {name: int(quantity.parse(amount) * 1000) for name, amount in allocatable.items()}
        )
        for replica in replicas:
            free.subtract(self._requests(replica))
        return free


def _requests(replica: Replica) -> Amounts:
    requests = pod_resources.requests(replica.pod["spec"])
    return Counter(
        {"pods": 1000} | {name: int(amount * 1000) for name, amount in requests.items() if amount}
    )


def _fits(requests: Amounts, free: Amounts) -> bool:
    return all(amount <= free[name] for name, amount in requests.items())
