"""Predicts the usage of the nodes that take the pods of a scenario.

The scheduler places pods by their requests, and chooses at random among equal nodes. The prediction
therefore assumes the best placement, which is the same in every run.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from typing import TYPE_CHECKING, Literal

from pytest_k8sha.core.kubernetes import pod_resources
from pytest_k8sha.core.kubernetes.objects import name_of, value_at

if TYPE_CHECKING:
    from pytest_k8sha.whatif.outcomes import ScenarioOutcome, WorkloadEffect
    from pytest_k8sha.whatif.replicas import Replica, Source

Resource = Literal["cpu", "memory"]


@dataclass(frozen=True)
class NodeDemand:
    """What a group of nodes would use after a scenario, as a share of what they can allocate."""

    share: float
    share_now: float
    nodes: int
    largest: Replica
    """Of the pods that move to these nodes, the one that uses the most."""
    is_best_node: bool = False
    """Whether it is about the one node that has the most room for ``largest``."""


class NodeUsage:
    """The usage of one resource on each node that has metrics."""

    def __init__(self, source: Source, resource: Resource) -> None:
        self.resource = resource
        self._source = source
        self._used: dict[str, float] = {}
        self._allocatable: dict[str, float] = {}
        for name in source.nodes:
            self._read_node(name)

        # Most pods of a cluster can use the same few sets of nodes.
        self._eligible = cache(self._eligible_nodes)
        self._totals = cache(self._sum)
        self._emptiest_first = cache(self._sort_by_free)
        self._is_subset = cache(frozenset[str].issubset)
        self._measured = cache(frozenset(self._used).intersection)

    def free(self, node: str) -> float | None:
        """Returns how much of a node is unused; None if it has no metrics."""
        if node not in self._used:
            return None
        return self._allocatable[node] - self._used[node]

    def of_pod(self, replica: Replica) -> float:
        usage = self._source.snapshot.usage
        containers = usage.containers.get((replica.namespace, name_of(replica.pod)), {})
        return float(sum(getattr(amount, self.resource) for amount in containers.values()))

    def after(self, outcome: ScenarioOutcome) -> Iterator[NodeDemand]:
        """Yields the demand on each set of nodes to which pods of the scenario can move."""
        gone = frozenset(outcome.scenario.nodes)
        moved = self._moved(outcome)
        for eligible, amounts in moved.items():
            lost = gone & eligible
            if len(lost) == len(eligible):
                continue

            # Pods that can use only a part of these nodes also take their room.
            added = 0.0
            for other, other_amounts in moved.items():
                if self._is_subset(other, eligible):
                    added += sum(other_amounts.values())

            used, allocatable = self._totals(eligible)
            lost_used, lost_allocatable = self._sum(lost)
            used -= lost_used
            allocatable -= lost_allocatable

            largest = max(amounts, key=amounts.__getitem__)
            count = len(eligible) - len(lost)
            yield NodeDemand((used + added) / allocatable, used / allocatable, count, largest)

            # A pod cannot be divided among nodes.
            best = next(node for node in self._emptiest_first(eligible) if node not in gone)
            share_now = self._used[best] / self._allocatable[best]
            share = share_now + amounts[largest] / self._allocatable[best]
            yield NodeDemand(share, share_now, 1, largest, is_best_node=True)

    def _moved(self, outcome: ScenarioOutcome) -> dict[frozenset[str], dict[Replica, float]]:
        """Returns the usage that moves with each lost pod, by the nodes that the pod can use."""
        moved: dict[frozenset[str], dict[Replica, float]] = defaultdict(dict)
        for node in outcome.scenario.nodes:
            for replica in self._source.by_node[node]:
                effect = outcome.effects.get(replica.workload)
                if effect is None:
                    continue

                amount = self.of_pod(replica) * self._moved_share(effect)
                if amount:
                    moved[self._eligible(replica.revision)][replica] = amount
        return moved

    def _moved_share(self, effect: WorkloadEffect) -> float:
        """Returns the share of the lost pods' usage that ends up on existing nodes."""
        # The remaining replicas get the requests of a pod that is not replaced, but not its memory.
        shares_requests = effect.after and not effect.stateful
        if self.resource == "cpu" and shares_requests and not effect.mitigation:
            return 1.0

        # In a drain, pods are replaced one after another, so the lowest count says nothing.
        if effect.after >= effect.before:
            return 1.0
        return (effect.after - effect.lowest) / (effect.before - effect.lowest)

    def _read_node(self, name: str) -> None:
        measured = self._source.snapshot.usage.nodes.get(name)
        allocatable = self._quantity(name, "status.allocatable")
        if measured is None or not allocatable:
            return

        # The metrics of a node include the system's daemons, whose reservation is not allocatable.
        reserved = max(self._quantity(name, "status.capacity") - allocatable, 0)
        of_pods = sum(map(self.of_pod, self._source.by_node[name]))
        self._used[name] = max(getattr(measured, self.resource) - reserved, of_pods)
        self._allocatable[name] = allocatable

    def _quantity(self, node: str, field: str) -> float:
        quantities = value_at(self._source.nodes[node], field)
        return float(pod_resources.amounts(quantities).get(self.resource, 0))

    def _eligible_nodes(self, revision: str) -> frozenset[str]:
        constraints = self._source.constraints(self._source.by_revision[revision])
        return self._measured(self._source.matching(*constraints))

    def _sum(self, nodes: frozenset[str]) -> tuple[float, float]:
        used = sum(self._used[node] for node in nodes)
        allocatable = sum(self._allocatable[node] for node in nodes)
        return used, allocatable

    def _sort_by_free(self, nodes: frozenset[str]) -> list[str]:
        return sorted(nodes, key=lambda node: (self._used[node] - self._allocatable[node], node))
