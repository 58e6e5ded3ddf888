"""Explains why the scheduler found no node for a pod."""

from __future__ import annotations

import re
from collections.abc import Set as AbstractSet
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes import node_affinity
from pytest_k8sha.core.kubernetes.pod_diagnosis import without_preemption
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.whatif.outcomes import CAPACITY, Cause

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.replicas import Replica, Source

_RULES = {
    "anti-affinity rules": Cause(
        "pod-anti-affinity", "required pod anti-affinity rules out the other nodes"
    ),
    "pod affinity rules": Cause("pod-affinity", "no other node meets its required pod affinity"),
    "topology spread": Cause(
        "topology-spread", "its topology spread constraint rules out the other nodes"
    ),
    "volume zone": Cause("volume-topology", "its volumes are not available in the other zones"),
    "free ports": Cause("host-port", "its host port is in use on the other nodes"),
}
"""By a part of the scheduler's message, from the last filter plugin to the first."""
ATTACHMENTS = "volume attachments"
_SHORTAGES = {"Too many pods": "pod slots", "max volume count": ATTACHMENTS}


def explain(source: Source, replica: Replica, message: str, unavailable: AbstractSet[str]) -> Cause:
    """Returns why a pod is unschedulable, given the scheduler's message.

    The scheduler names only the first filter that failed on each node, so it may report a lack of CPU for a pod whose
    volume is out of reach. Such causes are therefore looked up first.
    """
    message = without_preemption(message)
    if "persistentvolumeclaim" in message.lower():
        detail = message.partition(": ")[2].rstrip(".")
        return Cause("unschedulable", f"the scheduler reports: {detail}")

    own, *volumes = source.constraints(replica)
    if source.matching(own) <= unavailable:
        text = "no other node matches its node selector, node affinity and tolerations"
        return Cause("node-affinity", text, remedy=_unpin(own, has_volumes=bool(volumes)))
    if source.matching(own, *volumes) <= unavailable:
        return Cause("volume-topology", _volume_location(source, replica))

    lacking = _lacking_resources(message)
    if lacking:
        return Cause(CAPACITY, f"the other nodes lack {' or '.join(lacking)}", tuple(lacking))

    verbatim = Cause("unschedulable", f"the scheduler reports: {message.rstrip('.')}")
    return rule_in(message) or verbatim


def _unpin(spec: Object, *, has_volumes: bool) -> str:
    """Returns the remedy for a pod that selects one node or zone by name; empty for any other pod."""
    pin = node_affinity.only_value(spec, {ZONE, HOSTNAME, node_affinity.NODE_NAME})
    if not pin:
        return ""

    remedy = f"let its nodeSelector and required node affinity allow more than {pin}"
    if has_volumes:
        return f"{remedy}, after replicating the data of its volumes, with failover"
    return remedy


def _lacking_resources(message: str) -> list[str]:
    """Returns the resources in a message such as ``0/3 nodes are available: 3 Insufficient cpu``."""
    lacking = {name for text, name in _SHORTAGES.items() if text in message}
    for name in re.findall(r"Insufficient ([\w./-]*\w)", message):
        lacking.add("CPU" if name == "cpu" else name)
    return sorted(lacking)


def rule_in(message: str) -> Cause | None:
    """Returns the placement rule that a message of the scheduler names; None if it names none."""
    return next((cause for text, cause in _RULES.items() if text in message), None)


def _volume_location(source: Source, replica: Replica) -> str:
    zone = source.zone_of(replica.node)
    if zone and f"'{zone}'" in repr(source.constraints(replica)[1:]):
        return f"its volumes are in zone {zone}"
    return "its volumes are not available on any other node"
