"""Loses nodes. As in a zone outage, their Node objects stay, so topology spread constraints still count them."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import is_ready
from pytest_k8sha.rules.workloads.scheduler import taints
from pytest_k8sha.whatif.outcomes import FENCING, Cause, Outcome, Scenario

if TYPE_CHECKING:
    from pytest_k8sha.whatif.replicas import Replica
    from pytest_k8sha.whatif.rescheduling import Rescheduling

_NO_SCHEDULE = {"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}
_NO_EXECUTE = {**_NO_SCHEDULE, "effect": "NoExecute"}
_NOT_EVICTED = Cause(
    "tolerates-lost-node", "its pods tolerate an unreachable node without a time limit"
)


def lose(state: Rescheduling, scenario: Scenario) -> Outcome:
    state.lost, control_plane = set(scenario.nodes), state.source.control_plane
    replicas = [
        r for node in scenario.nodes for r in state.source.by_node[node] if not r.belongs_to_node
    ]
    state.placement.taint(scenario.nodes, _NO_SCHEDULE, _NO_EXECUTE)
    state.placement.delete(replicas)
    outage = control_plane.outage(state.lost)
    if outage:
        state.deleted(
            replicas, Cause("control-plane", "the control plane is down, so no pod is replaced")
        )
    else:
        state.deleted(replicas)
        state.deleted(list(filter(_is_never_evicted, replicas)), _NOT_EVICTED)
        state.replace()

    effects = state.effects()
    paused = _zones_without_eviction(state)
    for replica in replicas:
        effect = effects.get(replica.workload)
        if effect and replica not in state.missing and FENCING not in effect.conditions:
            is_exclusive = replica.controller == "StatefulSet" or state.source.has_attached_volume(
                replica
            )
            if is_exclusive or state.source.zone_of(replica.node) in paused:
                effect.conditions.append(FENCING)

    uncertainty = "" if outage else control_plane.uncertainty(state.lost)
    if uncertainty and control_plane.loses_majority(state.lost):
        for effect in effects.values():
            effect.conditions.append("etcd keeps its quorum")

    return Outcome(scenario, effects, control_plane=outage, control_plane_uncertainty=uncertainty)


def _zones_without_eviction(state: Rescheduling) -> set[str]:
    """By default, the node controller evicts nothing from a zone of up to 50 nodes if at least 3 and 55% of them, but
    not all, are unhealthy."""
    nodes = state.source.nodes
    zone_of = state.source.zone_of
    sizes = Counter(map(zone_of, nodes))
    unhealthy = Counter(
        zone_of(name) for name, node in nodes.items() if name in state.lost or not is_ready(node)
    )
    return {
        zone
        for zone, count in unhealthy.items()
        if max(3, 0.55 * sizes[zone]) <= count < sizes[zone] <= 50
    }


def _is_never_evicted(replica: Replica) -> bool:
    """The taint eviction controller uses the first toleration that matches."""
    node = {"spec": {"taints": [_NO_EXECUTE]}}
    matching = [t for t in replica.pod["spec"].get("tolerations") or [] if taints.admits(node, [t])]
    return bool(matching) and matching[0].get("tolerationSeconds") is None
