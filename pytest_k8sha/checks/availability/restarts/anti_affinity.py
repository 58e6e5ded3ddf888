"""The nodes that the anti-affinity of running pods closes to the pod of a Job.

The scheduler also enforces the terms of the pods that already run. So a backup that has the labels of its database is
kept away from the database's nodes, although its own template has no such rule.
"""

from __future__ import annotations

import math
from functools import cached_property, partial
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes import selectors
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.restarts.lookup import Lookup
from pytest_k8sha.models.scheduler.pod_filters import (
    anti_affinity_terms,
    covers_namespace,
    keeps_its_node,
)
from pytest_k8sha.models.workloads import remedies

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.label_index import SelectorIndex
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.restarts.next_pods import NextPod
    from pytest_k8sha.models.scheduler.node_filters import NodeNames
    from pytest_k8sha.models.workloads.model import Inventory, Workload

REPELLED = "repelled-by-anti-affinity"


class Obstacle(NamedTuple):
    """A running pod, and its term that selects the new pod."""

    pod: Object
    term: Object


class AntiAffinity:
    """Applies the required anti-affinity of the long-running pods of an inventory."""

    def __init__(self, inventory: Inventory) -> None:
        self._inventory = inventory
        # Raises `Inconclusive` if the namespaces cannot be read.
        self._find_namespace = partial(Lookup(inventory.objects).find, "Namespace")

    @cached_property
    def _terms(self) -> SelectorIndex[tuple[Object, Object]]:
        return anti_affinity_terms(filter(keeps_its_node, self._inventory.pods))

    def obstacles(
        self, pod: NextPod, nodes: NodeNames, priority: float = -math.inf
    ) -> dict[str, Obstacle]:
        """Returns an obstacle for each of the nodes that has one. A pod below ``priority`` can be preempted."""
        by_key: dict[str, dict[str, Obstacle]] = {}
        for other, term in self._terms.matching(labels_of(pod.pod)):
            if not covers_namespace(term, other, pod.namespace, self._find_namespace):
                continue
            if (other["spec"].get("priority") or 0) < priority:
                continue

            key = term["topologyKey"]
            domain = self._inventory.domains_by_node(key).get(other["spec"].get("nodeName"))
            if domain:
                by_key.setdefault(key, {})[domain] = Obstacle(other, term)

        obstacles = {}
        for key, by_domain in by_key.items():
            domains = self._inventory.domains_by_node(key)
            for node in nodes:
                if domains.get(node) in by_domain:
                    obstacles[node] = by_domain[domains[node]]
        return obstacles

    def failure(self, pod: NextPod, nodes: NodeNames) -> Finding | None:
        """Returns a failed finding if the pod is kept off all the nodes that match it."""
        obstacles = self.obstacles(pod, nodes).values()
        if not nodes or len(obstacles) < len(nodes):
            return None

        owners = self._owners([obstacle.pod for obstacle in obstacles])
        terms = sorted({selectors.text(obstacle.term["labelSelector"]) for obstacle in obstacles})
        observation = (
            f"the required anti-affinity of {listed(owners)} selects its pod, and keeps it off "
            f"every node that it may use{later_runs(pod.workload)}"
        )
        remedy = (
            f"give its pods labels that the anti-affinity of {listed(owners)} ({listed(terms)}) does not select, "
            "and add them to any NetworkPolicy that admits these pods; then delete any Job whose pod is Pending"
        )
        if later_runs(pod.workload):
            remedy += ", since concurrencyPolicy: Forbid blocks all later runs"

        remedy = remedies.for_workload(pod.workload, remedy)
        return Finding.failed(
            pod.workload, observation, remedy=remedy, code=REPELLED, related=owners
        )

    def _owners(self, pods: list[Object]) -> list[ObjectRef]:
        """Returns the workloads of the pods. A pod without one stands for itself."""
        owners = {}
        for pod in pods:
            owners[id(pod)] = ObjectRef("Pod", name_of(pod), pod["metadata"]["namespace"])

        for namespace in {ref.namespace for ref in owners.values()}:
            for workload in self._inventory.indexes.workloads[namespace]:
                for pod in self._inventory.pods_of(workload):
                    if id(pod) in owners:
                        owners[id(pod)] = workload.ref
        return sorted(set(owners.values()), key=str)


def later_runs(workload: Workload) -> str:
    """Returns the end of a message if a Job that never starts also stops the later runs of its CronJob."""
    has_deadline = value_at(workload.spec, "jobTemplate.spec.activeDeadlineSeconds")
    if workload.spec.get("concurrencyPolicy") != "Forbid" or has_deadline:
        return ""
    return "; with concurrencyPolicy: Forbid, that Job blocks all later runs"
