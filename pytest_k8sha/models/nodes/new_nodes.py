"""Whether a node autoscaler may add a node that runs a pod and reaches its volumes."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from functools import cached_property
from itertools import chain, product
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes import node_affinity
from pytest_k8sha.core.kubernetes.objects import Object, labels_of
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.models.nodes import node_bound_pods
from pytest_k8sha.models.nodes.node_autoscalers import NodeAutoscalers

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.model import Inventory

# A nodeSelectorTerm: requirements that a node must all meet.
Term = list[Mapping[str, Any]]

# The keys with which a pod's node affinity names individual nodes.
_POD_PIN = re.compile(r"kubernetes\.io/hostname|metadata\.name")
_VOLUME_PIN = re.compile(r"(.*[/.])?(node|host)-?(name|id)?|metadata\.name", re.IGNORECASE)
"""The drivers of local volumes identify a node with their own keys, such as ``topology.topolvm.io/node``."""


class NewNodes:
    """Finds out whether a pod that fits on no node could get a new node, or room on an existing one."""

    def __init__(self, inventory: Inventory) -> None:
        self.autoscalers = NodeAutoscalers(inventory)
        self._inventory = inventory
        self._zones = {
            labels_of(node).get(ZONE, "") for node in (*inventory.nodes, *inventory.resting)
        }

    def offer(self, spec: Object, volumes: Iterable[Object]) -> str:
        """Says which autoscaler may add a node; empty if none. Each volume is its node affinity as a pod spec."""
        # For each volume, its alternatives, each as requirements on the zone.
        zonal = []
        for volume in volumes:
            zonal.append([_zone_rules(term) for term in _unpinned(volume, _VOLUME_PIN)])

        # A new node must meet one term of the pod, and one of each volume.
        terms = [list(chain(*parts)) for parts in product(_unpinned(spec, _POD_PIN), *zonal)]
        if spec.get("nodeName") or not terms:
            return ""

        # For each topology key, the pod for which an autoscaler must be able to add a domain.
        anywhere = {**spec, "nodeSelector": None, "affinity": None}
        needs = {HOSTNAME: anywhere}
        if all(terms):  # else one alternative has no requirements
            selector = {"nodeSelectorTerms": [{"matchExpressions": term} for term in terms]}
            needs[HOSTNAME] = anywhere | node_affinity.requiring(selector)
        if not all(any(map(self._has_zone, alternatives)) for alternatives in zonal):
            needs[ZONE] = anywhere  # it is not enough to enlarge a node group in another zone

        for name, autoscaler in self.autoscalers.by_name.items():
            growths = (autoscaler.growth(pod, key, (), 1) for key, pod in needs.items())
            may_grow = all(growth.domains or growth.possibly for growth in growths)
            if may_grow or autoscaler.has_unknown_groups:
                return f"{name} may add nodes"
        return self.autoscalers.forbidden

    def resizing(self, nodes: Iterable[str]) -> str:
        """Says what may free reserved CPU and memory on one of these nodes; empty if none is resizable."""
        return next(filter(None, map(self._resizable.get, nodes)), "")

    @cached_property
    def _resizable(self) -> dict[str, str]:
        kinds = ((pod, node_bound_pods.kind_of(pod)) for pod in self._inventory.objects("", "Pod"))
        return {
            pod["spec"].get("nodeName", ""): kind.shrinking
            for pod, kind in kinds
            if kind and kind.shrinking
        }

    def _has_zone(self, term: Term) -> bool:
        """Whether an existing node is in a zone that meets the term."""
        return any(
            all(node_affinity.holds(rule, {ZONE: zone}) for rule in term) for zone in self._zones
        )


def _unpinned(spec: Object, pin: re.Pattern[str]) -> list[Term]:
    """Returns the terms that do not list nodes by name, and that a new node can therefore meet."""
    unpinned = []
    for term in node_affinity.terms(spec):
        listed_keys = [rule["key"] for rule in term if rule["operator"] == "In"]
        if not any(map(pin.fullmatch, listed_keys)):
            unpinned.append(term)
    return unpinned


def _zone_rules(term: Term) -> Term:
    """Returns the requirements of a volume's term on the zone, with the standard label as their
    key.

    A CSI driver sets its topology labels after a node has joined, so a node pool decides only
    the zone.
    """
    return [
        {**rule, "key": ZONE}
        for rule in term
        if rule["key"].endswith("/zone") and all(rule.get("values") or ())
    ]
