"""The filters that depend on where other pods run: topology spread, pod anti-affinity and host ports.

`TermFilter` evaluates them among the pods of one workload. `OtherPods` finds the pods of other workloads that also
count, in which case the result of `TermFilter` is not the whole answer.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass
from functools import cached_property

from pytest_k8sha.core.kubernetes.label_index import SelectorIndex
from pytest_k8sha.core.kubernetes.objects import (
    Object,
    is_being_deleted,
    labels_of,
    namespace_of,
    value_at,
)
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.models.scheduler.spread_terms import Term, required_affinity, terms_of
from pytest_k8sha.models.workloads.model import Inventory, Workload
from pytest_k8sha.models.workloads.unmanaged_pods import runs_to_completion


@dataclass(frozen=True)
class TermFilter:
    """Applies one required term to some nodes, as ``PodTopologySpread.Filter`` and ``InterPodAffinity.Filter`` do."""

    term: Term
    nodes: Collection[str]
    domains: dict[str, str]
    """The value of the term's topology key, by node."""
    eligible: frozenset[str]
    """Those of the nodes whose pods the term counts."""

    def refused(self, placement: Iterable[str], down: set[str]) -> set[str]:
        """Returns the nodes that may not get another pod. ``placement`` has the node of each existing pod."""
        term = self.term
        domains = self.domains
        # A node that is down or cordoned has a taint, and is left out only with nodeTaintsPolicy: Honor.
        eligible = self.eligible - down if term.honors else self.eligible

        counts: Counter[str] = Counter()
        if term.selects_self:
            counts.update(domains[node] for node in placement if node in eligible)

        # Anti-affinity and host ports allow one pod per domain.
        if not term.is_constraint:
            return {node for node in self.nodes if domains.get(node) in counts}

        # With fewer eligible domains than minDomains, the scheduler takes 0 as the global minimum.
        eligible_domains = {domains[node] for node in eligible}
        minimum = 0
        if len(eligible_domains) >= term.min_domains:
            minimum = min(counts[domain] for domain in eligible_domains)

        limit = minimum + term.max_skew
        return {
            node for node in self.nodes if node not in domains or counts[domains[node]] >= limit
        }


class OtherPods:
    """Finds the pods of other workloads that can keep a new pod off a node."""

    def __init__(self, inventory: Inventory) -> None:
        self._inventory = inventory

    def affecting(self, workload: Workload) -> list[Object]:
        """Returns the pods whose anti-affinity selects the workload, that its terms count, or that have its ports."""
        pods = [
            *self._repelling(workload),
            *self._counted_by(workload),
            *self._with_host_ports(workload),
        ]
        own = {id(pod) for pod in self._inventory.pods_of(workload)}
        return [
            pod
            for pod in pods
            if not (id(pod) in own or is_terminated(pod) or is_being_deleted(pod))
        ]

    def _repelling(self, workload: Workload) -> list[Object]:
        """Returns the pods whose anti-affinity selects the workload. Anti-affinity is symmetric: the scheduler also
        enforces the terms of the pods that already run."""
        pods = []
        for pod, term in self._anti_affinity_terms.matching(workload.labels):
            if workload.namespace in self._namespaces(term, pod["metadata"]["namespace"]):
                pods.append(pod)
        return pods

    def _counted_by(self, workload: Workload) -> list[Object]:
        pods: list[Object] = []
        for term in terms_of(workload):
            # No other workload has the same revision label.
            if not term.hard or term.per_revision:
                continue

            # `Term.selector` is None for anti-affinity to other namespaces, whose pods count here.
            selector = term.selector if term.is_constraint else term.obj.get("labelSelector")
            for namespace in self._namespaces(term.obj, workload.namespace):
                pods += self._inventory.indexes.pod_labels(namespace).select(selector)
        return pods

    def _with_host_ports(self, workload: Workload) -> list[Object]:
        ports = set(workload.host_ports)
        if not ports:
            return []
        return [
            pod for pod in self._inventory.pods if ports.intersection(Workload(pod, pod).host_ports)
        ]

    def _namespaces(self, term: Object, own_namespace: str) -> list[str]:
        """Returns the namespaces whose pods a term may count. A namespaceSelector is assumed to match all."""
        if "namespaceSelector" in term:
            return list(self._inventory.indexes.pods)
        return term.get("namespaces") or [own_namespace]

    @cached_property
    def _anti_affinity_terms(self) -> SelectorIndex[tuple[Object, Object]]:
        return anti_affinity_terms(self._inventory.pods)


def anti_affinity_terms(pods: Iterable[Object]) -> SelectorIndex[tuple[Object, Object]]:
    """Returns an index that finds each required anti-affinity term that selects given labels, after its pod.

    It ignores namespaces, for which there is `covers_namespace`.
    """
    entries = []
    for pod in pods:
        for term in required_affinity(pod.get("spec"), "podAntiAffinity"):
            entries.append((term.get("labelSelector"), (pod, term)))
    return SelectorIndex(entries)


def covers_namespace(
    term: Object, holder: Object, namespace: str, find_namespace: Callable[[str], Object | None]
) -> bool:
    """Whether an affinity term of the pod ``holder`` applies to the pods of a namespace."""
    names = term.get("namespaces") or []
    selector = term.get("namespaceSelector")
    if selector is None:
        return namespace in (names or [namespace_of(holder)])
    if namespace in names or not selector:  # an empty selector matches all namespaces
        return True
    return selects(selector, labels_of(find_namespace(namespace) or {}))


def keeps_its_node(pod: Object) -> bool:
    """Whether a pod has a node, and will not leave it by itself. One that ends only delays a new pod."""
    is_leaving = is_terminated(pod) or is_being_deleted(pod) or runs_to_completion(pod)
    return bool(value_at(pod, "spec.nodeName")) and not is_leaving
