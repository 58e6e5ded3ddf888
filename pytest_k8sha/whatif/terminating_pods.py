"""Finds the replacements that a Terminating pod blocks.

The pods of an unreachable node stay Terminating, because no kubelet confirms that they have stopped. The copy deletes
them, so it can place a pod that a real cluster would not.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes import pod_quotas
from pytest_k8sha.core.kubernetes.objects import value_at

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.replicas import Replica
    from pytest_k8sha.whatif.rescheduling import Rescheduling


def block_replacement(
    state: Rescheduling, replica: Replica, terminating: Sequence[Replica]
) -> bool:
    """Whether the replacement of a pod has to wait until the ``terminating`` pods are gone."""
    # A StatefulSet creates no second pod of the same name, and a volume stays attached.
    if replica.controller == "StatefulSet" or state.source.has_attached_volume(replica):
        return True

    return (
        _exceeds_pod_count(state, replica, terminating)
        or _must_run_on_lost_nodes(state, replica)
        or _must_avoid_remaining_nodes(state, replica)
    )


def _exceeds_pod_count(
    state: Rescheduling, replica: Replica, terminating: Sequence[Replica]
) -> bool:
    """Whether a quota on ``count/pods`` rejects the replacement, if it is the last one to be created.

    Other quotas release a pod at their first recount after its grace period.
    """
    quotas = []
    for quota in state.admission.quotas[replica.namespace]:
        hard = value_at(quota, "status.hard") or {}
        if "count/pods" in hard:
            status = quota["status"] | {"hard": {"count/pods": hard["count/pods"]}}
            quotas.append(quota | {"status": status})
    if not quotas:
        return False

    others = [r.pod for r in terminating if r.namespace == replica.namespace and r is not replica]
    return bool(pod_quotas.rejection(quotas, replica.pod, added=others))


def _must_run_on_lost_nodes(state: Rescheduling, replica: Replica) -> bool:
    """The scheduler ignores a pod's affinity to its own labels only while no pod has them."""
    for term in replica.required_terms("podAffinity", replica):
        domains = state.source.inventory.domains_by_node(term["topologyKey"])
        allowed = {
            domains.get(peer.node)
            for peer in state.source.replicas
            if term in replica.required_terms("podAffinity", peer)
        }
        if allowed.isdisjoint(_remaining_domains(state, replica, term)):
            return True
    return False


def _must_avoid_remaining_nodes(state: Rescheduling, replica: Replica) -> bool:
    """An anti-affinity to its own labels keeps the replacement out of the zone of its predecessor."""
    for term in replica.required_terms("podAntiAffinity", replica):
        domains = state.source.inventory.domains_by_node(term["topologyKey"])
        occupied = domains.get(replica.node)
        if occupied and _remaining_domains(state, replica, term) == {occupied}:
            return True
    return False


def _remaining_domains(state: Rescheduling, replica: Replica, term: Object) -> set[str | None]:
    """Returns the values of a term's topology key on the remaining nodes that a pod may use."""
    source = state.source
    domains = source.inventory.domains_by_node(term["topologyKey"])
    nodes = source.nodes_for(replica) - state.lost
    return set(map(domains.get, nodes))
