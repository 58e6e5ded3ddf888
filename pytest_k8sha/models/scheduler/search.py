"""Places the pods of one workload in every order that the scheduler's filters allow, to find one that stays Pending.

Terms that each leave room can exclude each other, and whether they do may depend on which node the scheduler prefers.
`Scheduling` therefore follows every choice. To keep that cheap, it tries only one of several interchangeable pods, and
only one of several interchangeable nodes.

Other pods, free resources and volume limits are not evaluated: `k8sha whatif` asks the real scheduler.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Hashable, Iterator
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.models.scheduler.pod_filters import TermFilter
from pytest_k8sha.models.scheduler.spread_terms import Term, required_terms

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.scheduler.topology import Topology
    from pytest_k8sha.models.workloads.model import Workload

MAX_WORK = 100_000
"""The number of intermediate placements, times that of the nodes, after which the result of an event is unknown."""
MAX_PLACEMENTS = 30
"""The number of placements, reached by earlier drains, that are drained again."""

Placement = tuple[str, ...]
"""The node of each pod; empty while it is Pending. A pod is identified by its index."""

_PENDING = ""


class Obstacle(NamedTuple):
    """Why pods get no node after an event."""

    key: str
    """The topology key of the domain that the event affects."""
    event: str
    certain: bool
    """Whether no choice of the scheduler avoids it."""
    terms: list[Term]
    """The terms that exclude the nodes that ``pod`` could use; empty if it has none, or if the search gave up."""
    pod: str
    pending: int
    """The number of pods that get no node."""


class _Event(NamedTuple):
    key: str
    description: str
    down: set[str]
    """The nodes that accept no pod during the event."""
    displaced: Collection[int]
    """The pods that need a new node."""


class Scheduling:
    """Searches for the events after which a pod of one workload stays Pending.

    Starts from the nodes of ``pods``; the other ``replicas`` are Pending. ``terms`` replace the workload's own.
    """

    def __init__(
        self,
        topology: Topology,
        workload: Workload,
        pods: list[Object],
        replicas: int,
        terms: list[Term] | None = None,
    ) -> None:
        inventory = topology.inventory
        self._terms = required_terms(workload) if terms is None else terms
        self._harmless = topology.harmless
        self._zones = inventory.domains_by_node(ZONE)

        template = topology.specs(workload)[0]
        missing = replicas - len(pods)
        specs = [pod["spec"] for pod in pods] + [template | {"nodeName": _PENDING}] * missing
        self._names = [f"pod {pod['metadata']['name']}" for pod in pods] + ["its pods"] * missing
        self._start: Placement = tuple(spec.get("nodeName", _PENDING) for spec in specs)

        volumes = topology.volumes(workload) or []
        self._usable: list[frozenset[str]] = []
        for name, spec in zip(self._names, specs, strict=True):
            # Without a template, each pod is expected to come back with its own selectors.
            replacement = spec | {"nodeName": _PENDING} if workload.derived else template
            own_volumes = [volume for volume in volumes if volume.pod == name]
            self._usable.append(topology.usable(replacement, own_volumes))

        # Pods that can use the same nodes are interchangeable, and are of the same kind.
        self._kinds = [self._usable.index(nodes) for nodes in self._usable]

        eligible = [topology.eligible(template, term, self._terms) for term in self._terms]
        self._nodes = self._representative_nodes(topology, eligible)
        self._filters = []
        for term, nodes in zip(self._terms, eligible, strict=True):
            domains = inventory.domains_by_node(term.key)
            counted = nodes.intersection(self._nodes)
            self._filters.append(TermFilter(term, self._nodes, domains, counted))

        # Without terms, or with one term and equal pods, every order of choices places equally many pods.
        self._has_choice = bool(self._terms) and (len(self._terms) > 1 or any(self._kinds))

    def _representative_nodes(
        self, topology: Topology, eligible: list[frozenset[str]]
    ) -> dict[str, Hashable]:
        """Returns the nodes that the search uses, each with its group. No filter tells the nodes of a group apart."""
        keys = dict.fromkeys([ZONE, *(term.key for term in self._terms)])
        node_sets = (*eligible, *dict.fromkeys(self._usable))
        groups = topology.groups(tuple(keys), node_sets)

        # It is enough to keep so many nodes of a group that one always stays empty.
        min_domains = [term.min_domains for term in self._terms]
        enough = max([len(self._start), *min_domains]) + 1

        used = set(self._start)
        representatives = {}
        for group, nodes in groups.items():
            used_last = sorted(nodes, key=used.__contains__)
            for node in used_last[-enough:]:
                representatives[node] = group
        return representatives

    def is_stuck(self) -> bool:
        """Whether a Pending pod may get no node although all nodes are up."""
        ends = self._schedule(self._start, down=set())
        return not ends or any(_PENDING in end for end in ends)

    def obstacles(self) -> Iterator[Obstacle]:
        """Recreates each pod, drains each node and loses each zone. Then drains further nodes, as an upgrade does."""
        case = self._case()
        if case in self._harmless:
            return

        is_blocked = False
        placements = [self._start]
        visited = {self._shape(self._start)}
        for placement in placements:  # the list grows in this loop
            is_first = placement is self._start
            for event in self._events(placement):
                ends = self._schedule(_without(placement, event.displaced), event.down)
                for obstacle in self._obstacles_after(event, ends, is_first=is_first):
                    is_blocked = True
                    yield obstacle

                if event.key == HOSTNAME and self._has_choice:
                    self._add_new_placements(ends, placements, visited)

        if not is_blocked:
            self._harmless.add(case)

    def _case(self) -> Hashable:
        """Returns a value that is equal for workloads whose searches have the same result."""
        rules = [
            (t.key, t.is_constraint, t.selects_self, t.max_skew, t.min_domains, t.honors)
            for t in self._terms
        ]
        return (*rules, *self._kinds, self._shape(self._start))

    def _add_new_placements(
        self, ends: list[Placement], placements: list[Placement], visited: set[Hashable]
    ) -> None:
        for end in ends:
            if len(placements) >= MAX_PLACEMENTS:
                return

            shape = self._shape(end)
            if shape not in visited:
                visited.add(shape)
                placements.append(end)

    def _events(self, placement: Placement) -> Iterator[_Event]:
        """Yields one of each group of equivalent restarts and drains, and at the start the loss of each zone."""
        nodes = [node for node in self._distinct_nodes(placement) if node in placement]

        restarted = {}
        for pod, node in enumerate(placement):
            if node in nodes or node == _PENDING:
                restarted[node, self._kinds[pod]] = pod
        for pod in restarted.values():
            yield _Event(HOSTNAME, "after the restart of a pod", set(), [pod])

        for node in nodes:
            yield _outage(HOSTNAME, f"while node {node} is drained or down", {node}, placement)

        zones = sorted({self._zones[node] for node in self._nodes if node in self._zones})
        if len(zones) > 1 and placement is self._start:
            for zone in zones:
                down = {node for node in self._nodes if self._zones.get(node) == zone}
                yield _outage(ZONE, f"while zone {zone} is down", down, placement)

    def _schedule(self, start: Placement, down: set[str]) -> list[Placement]:
        """Returns the placements in which no further pod can be scheduled; empty if there are too many to follow."""
        visited: set[Hashable] = set()
        ends = []
        stack = [start]
        while stack:
            if self._has_choice and len(visited) * len(self._nodes) >= MAX_WORK:
                return []

            placement = stack.pop()
            shape = self._shape(placement)
            if shape in visited:
                continue
            visited.add(shape)

            moves = self._moves(placement, down)
            if not moves:
                ends.append(placement)
            if not self._has_choice:
                moves = moves[:1]
            for pod, node in moves:
                stack.append((*placement[:pod], node, *placement[pod + 1 :]))
        return ends

    def _moves(self, placement: Placement, down: set[str]) -> list[tuple[int, str]]:
        """Returns the choices of the scheduler: a Pending pod, and a node that passes all filters for it."""
        refused = set(down)
        for term_filter in self._filters:
            refused |= term_filter.refused(placement, down)
        nodes = self._distinct_nodes(placement, without=refused)

        pending = {self._kinds[pod]: pod for pod, node in enumerate(placement) if node == _PENDING}
        moves = []
        for pod in pending.values():
            moves += [(pod, node) for node in nodes if node in self._usable[pod]]
        return moves

    def _obstacles_after(
        self, event: _Event, ends: list[Placement], *, is_first: bool
    ) -> Iterator[Obstacle]:
        """Yields why pods stay Pending in the ``ends`` of an event. ``is_first``: no drain came before it."""
        remaining = [nodes.intersection(self._nodes) - event.down for nodes in self._usable]

        # The search gave up, or a pod has no node left whatever the terms say.
        if is_first and not (ends and all(remaining)):
            pod = remaining.index(min(remaining, key=len))
            yield Obstacle(event.key, event.description, bool(ends), [], self._names[pod], 1)

        stuck = {}
        for end in ends:
            pods = [pod for pod, node in enumerate(end) if node == _PENDING and remaining[pod]]
            if pods:
                stuck[end] = pods
        if not stuck:
            return

        description = event.description
        if not is_first:
            description = "after earlier drains, while another node is drained or a pod restarts"

        end, pods = next(iter(stuck.items()))
        terms = self._blocking_terms(end, event.down, remaining[pods[0]])
        is_certain = is_first and len(stuck) == len(ends)
        yield Obstacle(event.key, description, is_certain, terms, self._names[pods[0]], len(pods))

    def _blocking_terms(
        self, placement: Placement, down: set[str], nodes: frozenset[str]
    ) -> list[Term]:
        """Returns the first term that alone refuses all of the nodes, or else each term that refuses some."""
        terms = []
        for term_filter in self._filters:
            refused = term_filter.refused(placement, down)
            if nodes <= refused:
                return [term_filter.term]
            if nodes & refused:
                terms.append(term_filter.term)
        return terms

    def _states(self, placement: Placement) -> dict[str, Hashable]:
        """Returns a value for each node that is equal for nodes that are interchangeable together with their pods."""
        kinds = grouped(zip(placement, self._kinds, strict=True))
        return {node: (group, *sorted(kinds.get(node, ()))) for node, group in self._nodes.items()}

    def _distinct_nodes(self, placement: Placement, without: Collection[str] = ()) -> list[str]:
        """Returns one node for each of the `_states`."""
        states = self._states(placement)
        by_state = {state: node for node, state in states.items() if node not in without}
        return sorted(by_state.values())

    def _shape(self, placement: Placement) -> Hashable:
        """Returns a value that is equal for placements that differ only by interchangeable nodes and pods."""
        return frozenset(Counter(self._states(placement).values()).items())


def _outage(key: str, description: str, down: set[str], placement: Placement) -> _Event:
    displaced = {pod for pod, node in enumerate(placement) if node in down}
    return _Event(key, description, down, displaced)


def _without(placement: Placement, pods: Collection[int]) -> Placement:
    """Returns the placement in which these pods are Pending."""
    return tuple(_PENDING if pod in pods else node for pod, node in enumerate(placement))
