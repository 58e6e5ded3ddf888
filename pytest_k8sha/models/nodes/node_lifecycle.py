"""Nodes that are not ready for a short time, because they are joining the cluster or being removed."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from typing import Any

from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import is_being_deleted
from pytest_k8sha.models.nodes.node_autoscalers import by_priority
from pytest_k8sha.models.workloads.model import age

GRACE = 900.0
"""Seconds that a node may take to join or to be removed. Node autoscalers wait as long for a node."""

REGISTRATION = 30.0
"""A Ready condition that last changed within this many seconds of the node's creation has never been True."""


@cache
def joining_taints() -> frozenset[str]:
    """Returns the keys of the taints that a node has until it is initialized."""
    of_autoscalers = (key for autoscaler in by_priority() for key in autoscaler.joining_taints)
    return frozenset({*of_autoscalers, "node.cloudprovider.kubernetes.io/uninitialized"})


@cache
def removal_taints() -> Mapping[str, str]:
    """Returns the name of each autoscaler by the key of the taint that it sets on a node before removing it."""
    return {
        key: autoscaler.name for autoscaler in by_priority() for key in autoscaler.removal_taints
    }


def transition(node: Mapping[str, Any]) -> str:
    """Why a node is expected not to be ready now. Empty for a node that is ready, has failed, or takes too long."""
    meta = node["metadata"]
    ready = condition(node, "Ready")
    if ready.get("status") == "True" or not meta.get("creationTimestamp"):
        return ""

    created = age(meta["creationTimestamp"])
    changed = age(ready["lastTransitionTime"]) if ready.get("lastTransitionTime") else created
    taints = {taint["key"] for taint in (node.get("spec") or {}).get("taints") or []}
    removers = [name for taint, name in removal_taints().items() if taint in taints]
    if removers or is_being_deleted(node):
        state = f"being removed by {removers[0]}" if removers else "being removed"
        return state if changed < GRACE else ""

    never_ready = ready.get("status") == "False" and created - changed < REGISTRATION
    initializing = any(autoscaler.is_initializing(node) for autoscaler in by_priority())
    joining = never_ready or initializing or taints & joining_taints()
    if joining and created < GRACE:
        return "joining the cluster"
    return ""


def is_temporary(taint: Mapping[str, Any]) -> bool:
    """Whether a taint reflects the state of a node instead of reserving it for certain pods."""
    key = taint.get("key", "")
    return (
        key.startswith("node.kubernetes.io/") or key in joining_taints() or key in removal_taints()
    )
