"""Applies the scheduler's filters together to the pods of one workload, and follows every choice that they leave.

Other pods, free resources and volume limits are not evaluated: `k8sha whatif` asks the real scheduler.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Hashable, Iterator
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.rules.workloads.model import HOST, ZONE, Object, Workload
from pytest_k8sha.rules.workloads.spread_terms import Term, required_terms

if TYPE_CHECKING:
    from pytest_k8sha.rules.workloads.topology import Topology

MAX_WORK = 100_000
"""The number of intermediate placements, times that of the nodes, after which the result of an event is unknown."""
MAX_PLACEMENTS = 30
"""The number of placements, reached by earlier drains, that are drained again."""

Placement = tuple[str, ...]
"""The node of each pod; empty while it is Pending."""


class Obstacle(NamedTuple):
    """After an ``event`` in one domain of ``key``, ``pending`` pods get no node. ``terms`` exclude the nodes that
    ``pod`` could use; empty if it has none. It is ``certain`` if no choice of the scheduler avoids it."""

    key: str
    event: str
    certain: bool
    terms: list[Term]
    pod: str
    pending: int


class Scheduling:
    """Starts from the nodes of ``pods``; the other ``replicas`` are Pending. ``terms`` replace the workload's own."""

    def __init__(
        self,
        topology: Topology,
        workload: Workload,
        pods: list[Object],
        replicas: int,
        terms: list[Term] | None = None,
    ) -> None:
        self._terms = required_terms(workload) if terms is None else terms
        self._harmless = topology.harmless
        self._domains = {
            key: topology.inventory.domains_by_node(key)
            for key in (ZONE, *(t.key for t in self._terms))
        }
        spec = topology.specs(workload)[0]
        volumes = topology.volumes(workload) or []
        missing = replicas - len(pods)
        self._names = [f"pod {pod['metadata']['name']}" for pod in pods] + ["its pods"] * missing
        specs = [pod["spec"] for pod in pods] + [{**spec, "nodeName": ""}] * missing
        self._start: Placement = tuple(pod_spec.get("nodeName", "") for pod_spec in specs)
        self._usable = [
            topology.usable(
                {**pod_spec, "nodeName": ""} if workload.derived else spec,
                [v for v in volumes if v.pod == name],
            )
            for name, pod_spec in zip(self._names, specs, strict=True)
        ]
        # equal for interchangeable pods.
        self._kinds = [self._usable.index(nodes) for nodes in self._usable]
        self._eligible = [topology.eligible(spec, term, self._terms) for term in self._terms]
        groups = topology.groups(
            tuple(self._domains), (*self._eligible, *dict.fromkeys(self._usable))
        )
        # Of nodes that no filter tells apart, it is enough to keep so many that one always stays empty.
        enough = max([len(specs), *(term.min_domains for term in self._terms)]) + 1
        used = set(self._start)
        self._nodes = {
            node: group
            for group, nodes in groups.items()
            for node in sorted(nodes, key=used.__contains__)[-enough:]
        }
        self._has_choice = bool(self._terms) and (len(self._terms) > 1 or any(self._kinds))

    def is_stuck(self) -> bool:
        """Whether a Pending pod may get no node although all nodes are up."""
        return not all(map(all, self._schedule(self._start, set()) or [("",)]))

    def obstacles(self) -> Iterator[Obstacle]:
        """Recreates each pod, drains each node and loses each zone. Then drains further nodes, as an upgrade does."""
        rules = [
            (t.key, t.is_constraint, t.selects_self, t.max_skew, t.min_domains, t.honors)
            for t in self._terms
        ]
        case = (*rules, *self._kinds, self._shape(self._start))
        is_blocked = False
        placements = [self._start]
        visited = {self._shape(self._start)}
        for placement in placements if case not in self._harmless else ():
            for key, event, down, moved in self._events(placement):
                ends = self._schedule(
                    tuple("" if n in moved else at for n, at in enumerate(placement)), down
                )
                for obstacle in self._judge(
                    key, event, down, ends, is_first=placement is self._start
                ):
                    is_blocked = True
                    yield obstacle

                for end in ends if key == HOST and self._has_choice else ():
                    if (
                        len(placements) < MAX_PLACEMENTS
                        and (shape := self._shape(end)) not in visited
                    ):
                        visited.add(shape)
                        placements.append(end)

        if not is_blocked:
            self._harmless.add(case)

    def _events(self, placement: Placement) -> Iterator[tuple[str, str, set[str], Collection[int]]]:
        """Each with the nodes that then accept no pod, and the pods that need a new node."""
        nodes = [node for node in self._distinct(placement) if node in placement]
        zones = self._domains[ZONE]
        for pod in {
            (at, self._kinds[n]): n for n, at in enumerate(placement) if at in nodes or not at
        }.values():
            yield HOST, "after the restart of a pod", set(), [pod]

        outages = [(HOST, f"while node {node} is drained or down", {node}) for node in nodes]
        names = sorted({zones[node] for node in self._nodes if node in zones})
        if len(names) > 1 and placement is self._start:
            outages += [
                (ZONE, f"while zone {z} is down", {n for n in self._nodes if zones.get(n) == z})
                for z in names
            ]

        for key, event, down in outages:
            yield key, event, down, {pod for pod, node in enumerate(placement) if node in down}

    def _schedule(self, start: Placement, down: set[str]) -> list[Placement]:
        """The placements in which no further pod can be scheduled; empty if there are too many to follow."""
        visited: set[Hashable] = set()
        ends = []
        stack = [start]
        while stack and (len(visited) * len(self._nodes) < MAX_WORK or not self._has_choice):
            shape = self._shape(placement := stack.pop())
            if shape in visited:
                continue

            visited.add(shape)
            refused = down.union(*self._refused(placement, down))
            nodes = self._distinct(placement, refused)
            pods = {
                self._kinds[pod]: pod for pod, node in enumerate(placement) if not node
            }.values()
            moves = [(pod, node) for pod in pods for node in nodes if node in self._usable[pod]]
            stack += [
                (*placement[:p], n, *placement[p + 1 :])
                for p, n in moves[: None if self._has_choice else 1]
            ]
            ends += [] if moves else [placement]
        return [] if stack else ends

    def _refused(self, placement: Placement, down: set[str]) -> Iterator[set[str]]:
        """For each term, the nodes that ``PodTopologySpread.Filter`` or ``InterPodAffinity.Filter`` refuses."""
        for term, eligible in zip(self._terms, self._eligible, strict=True):
            domains = self._domains[term.key]
            nodes = eligible.intersection(self._nodes) - (down if term.honors else set())
            counts = Counter(
                domains[node] for node in placement if node in nodes and term.selects_self
            )
            if term.is_constraint:
                names = {domains[node] for node in nodes}
                limit = term.max_skew + (
                    min(counts[name] for name in names) if len(names) >= term.min_domains else 0
                )
                yield {
                    node
                    for node in self._nodes
                    if node not in domains or counts[domains[node]] >= limit
                }
            else:
                yield {node for node in self._nodes if domains.get(node) in counts}

    def _judge(
        self, key: str, event: str, down: set[str], ends: list[Placement], *, is_first: bool
    ) -> Iterator[Obstacle]:
        left = [nodes.intersection(self._nodes) - down for nodes in self._usable]
        if is_first and not (ends and all(left)):
            yield Obstacle(
                key, event, bool(ends), [], self._names[left.index(min(left, key=len))], 1
            )

        stuck = {
            end: pods
            for end in ends
            if (pods := [n for n, node in enumerate(end) if not node and left[n]])
        }
        for end, pods in list(stuck.items())[:1]:
            refused = list(zip(self._terms, self._refused(end, down), strict=True))
            nodes = left[pods[0]]
            terms = [t for t, names in refused if nodes <= names][:1] or [
                t for t, names in refused if nodes & names
            ]
            event = (
                event
                if is_first
                else "after earlier drains, while another node is drained or a pod restarts"
            )
            yield Obstacle(
                key,
                event,
                is_first and len(stuck) == len(ends),
                terms,
                self._names[pods[0]],
                len(pods),
            )

    def _states(self, placement: Placement) -> dict[str, Hashable]:
        """Equal for nodes that are interchangeable together with their pods."""
        kinds = grouped(zip(placement, self._kinds, strict=True))
        return {node: (group, *sorted(kinds.get(node, ()))) for node, group in self._nodes.items()}

    def _distinct(self, placement: Placement, without: Collection[str] = ()) -> list[str]:
        return sorted(
            {
                state: node
                for node, state in self._states(placement).items()
                if node not in without
            }.values()
        )

    def _shape(self, placement: Placement) -> Hashable:
        return frozenset(Counter(self._states(placement).values()).items())
