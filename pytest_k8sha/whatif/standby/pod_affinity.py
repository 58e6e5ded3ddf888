"""Finds the workloads that fit in one trial, but may not in the next.

The scheduler does not look ahead. It places a pod without regard for later pods that must run next to it, or apart.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes import pod_resources
from pytest_k8sha.core.kubernetes.objects import value_at

if TYPE_CHECKING:
    from pytest_k8sha.whatif.replicas import Replica, Source
    from pytest_k8sha.whatif.standby.model import ScaleUp


def repel(first: Replica, second: Replica) -> bool:
    """Whether the required anti-affinity of either pod selects the other."""
    return bool(
        first.required_terms("podAntiAffinity", second)
        or second.required_terms("podAntiAffinity", first)
    )


def depends_on_placement(scale_up: ScaleUp, other: ScaleUp, source: Source) -> bool:
    """Whether the nodes that the new pods of ``other`` get can leave a pod of ``scale_up`` Pending."""
    pod = scale_up.new[0]
    if repel(pod, other.new[0]):
        return True

    terms = pod.required_terms("podAffinity", other.new[0])
    if not terms:
        return False

    constraints = pod.pod["spec"].get("topologySpreadConstraints") or ()
    must_spread = any(c["whenUnsatisfiable"] == "DoNotSchedule" for c in constraints)
    if must_spread or repel(pod, pod) or scale_up.pod.workload.host_ports:
        return True

    return not all(_fits_each_domain(scale_up, other, t["topologyKey"], source) for t in terms)


def _fits_each_domain(scale_up: ScaleUp, other: ScaleUp, key: str, source: Source) -> bool:
    """Whether each zone or node that ``other`` may choose has room for the new pods of both workloads."""
    own_nodes = source.matching(*(c for pod in scale_up.new for c in source.constraints(pod)))
    domains = source.inventory.domains_by_node(key)
    by_domain = grouped((domains.get(node), node) for node in own_nodes)

    for domain in set(map(domains.get, source.matching(other.pod.spec))):
        if domain is None or domain not in by_domain:
            return False

        pods = [*scale_up.new, *other.new]
        allocatable: pod_resources.Amounts = {}
        for node in by_domain[domain]:
            pods += source.by_node[node]
            of_node = value_at(source.nodes[node], "status.allocatable")
            pod_resources.add(allocatable, pod_resources.amounts(of_node))

        requested: pod_resources.Amounts = {}
        for pod in pods:
            pod_resources.add(requested, pod_resources.requests(pod.pod["spec"]))
        if any(amount > allocatable.get(name, 0) for name, amount in requested.items()):
            return False
    return True
