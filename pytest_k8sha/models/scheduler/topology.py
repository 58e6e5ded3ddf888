"""The nodes and zones that a workload's pods can run in, given their selectors, tolerations and volumes.

A *domain* is one value of a topology label: a node for `HOST`, and a zone for `ZONE`. `Topology` describes how a
workload is laid out, so it ignores the taints that only reflect the current state of a node.
"""

from __future__ import annotations

from collections.abc import Hashable
from functools import cache, cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes import node_affinity
from pytest_k8sha.core.kubernetes.objects import Object, value_at
from pytest_k8sha.core.kubernetes.versions import oldest_kubelet_minor
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.models.nodes.node_autoscalers import NodeAutoscalers
from pytest_k8sha.models.nodes.node_lifecycle import is_temporary
from pytest_k8sha.models.scheduler.pod_filters import OtherPods
from pytest_k8sha.models.scheduler.spread_terms import Term, required_affinity
from pytest_k8sha.models.scheduler.volumes import ZONE_KEYS, Tie, Volume, restricted_volumes

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.model import Inventory, Workload

PLACES = {HOSTNAME: "node", ZONE: "zone"}
"""The word for a domain, by topology key."""
REHEARSE = "`k8sha whatif` asks the real scheduler"

NODE_KEYS = (HOSTNAME, node_affinity.NODE_NAME)

SCHEDULING = ("nodeSelector", "affinity", "tolerations")
"""The fields of a pod spec that admission may extend, and that may differ between the pods of an operator."""


class Topology:
    """Applies the scheduler's filters to the workloads of an inventory. Nothing is read before it is needed."""

    def __init__(self, inventory: Inventory) -> None:
        self.inventory = inventory
        self.autoscalers = NodeAutoscalers(inventory)
        self.harmless: set[Hashable] = set()
        """The cases in which `Scheduling` found no obstacle."""
        self.groups = cache(self._group_nodes)
        self._labelled = cache(self._nodes_with_label)
        self._other_pods = OtherPods(inventory)
        self._domains: dict[tuple[str, tuple[frozenset[str], ...]], set[str]] = {}
        self._zone_keys: dict[str, bool] = {}

    @cached_property
    def nodes(self) -> list[Object]:
        """All nodes, as they would be if they were ready and not cordoned."""
        nodes = []
        for node in self.inventory.node_filters.nodes.values():
            taints = value_at(node, "spec.taints") or []
            lasting = [taint for taint in taints if not is_temporary(taint)]
            nodes.append({"metadata": node["metadata"], "spec": {"taints": lasting}})
        return nodes

    @cached_property
    def zoned(self) -> bool:
        """Whether the cluster has two zones, including zones that are down or cordoned."""
        return len(set(self.inventory.domains_by_node(ZONE).values())) >= 2

    @cached_property
    def minor_version(self) -> int:
        """The minor version of Kubernetes that all nodes have at least; 0 if it is unknown."""
        return oldest_kubelet_minor((*self.inventory.nodes, *self.inventory.resting))

    def specs(self, workload: Workload) -> list[Object]:
        """Returns the template with the `SCHEDULING` fields of each pod, without duplicates."""
        distinct = {}
        for pod in self.inventory.pods_of(workload):
            fields = {key: pod["spec"][key] for key in SCHEDULING if key in pod["spec"]}
            distinct[repr(fields)] = fields

        if not distinct:
            return [workload.pod]
        return [workload.pod | fields for fields in distinct.values()]

    def matching(self, spec: Object, *, taints: bool = True) -> frozenset[str]:
        """Returns the names of the `nodes` that accept a pod spec. Without ``taints``, only its selectors count."""
        filters = self.inventory.node_filters
        if not taints:
            return filters.selected(spec)
        return filters.feasible(spec, only_schedulable=False, ignored_taints=is_temporary)

    def domains(self, specs: list[Object], key: str, *, taints: bool = True) -> set[str]:
        """Returns the domains of the nodes that accept any of the pod specs. Do not change the result."""
        matching = tuple(self.matching(spec, taints=taints) for spec in specs)
        if (key, matching) not in self._domains:
            domains = self.inventory.domains_by_node(key)
            nodes = frozenset().union(*matching)
            self._domains[key, matching] = {domains[node] for node in nodes if node in domains}
        return self._domains[key, matching]

    def usable(self, spec: Object, volumes: list[Volume]) -> frozenset[str]:
        """Returns the ready, schedulable nodes that accept a pod spec and can mount the volumes."""
        filters = self.inventory.node_filters
        affinities = [volume.affinity for volume in volumes]
        nodes = filters.feasible(
            spec, affinities, only_schedulable=True, ignored_taints=is_temporary
        )
        if spec.get("nodeName"):
            return nodes & filters.pinned(spec)
        return nodes

    def eligible(self, spec: Object, term: Term, terms: list[Term]) -> frozenset[str]:
        """Returns the nodes whose pods one of a pod's required ``terms`` counts (``calPreFilterState``)."""
        if not term.is_constraint:
            return self._labelled(term.key)

        if term.obj.get("nodeAffinityPolicy") == "Ignore":
            spec = {"tolerations": spec.get("tolerations")}

        if term.honors:
            nodes = self.usable(spec, [])
        else:
            nodes = self.matching(spec, taints=False)

        # The scheduler skips a node that lacks the topology key of any required constraint.
        labelled = [self._labelled(other.key) for other in terms if other.is_constraint]
        return self.inventory.node_filters.intersection(nodes, *labelled)

    def _nodes_with_label(self, key: str) -> frozenset[str]:
        return frozenset(self.inventory.domains_by_node(key))

    def _group_nodes(
        self, keys: tuple[str, ...], sets: tuple[frozenset[str], ...]
    ) -> dict[Hashable, list[str]]:
        """Groups the names of the nodes by their values of the ``keys``, and by the ``sets`` that they are in."""
        labels = [self.inventory.domains_by_node(key) for key in keys if key != HOSTNAME]
        groups: dict[Hashable, list[str]] = {}
        for name in self.inventory.node_filters.nodes:
            domains = [label.get(name) for label in labels]
            memberships = [name in nodes for nodes in sets]
            groups.setdefault((*domains, *memberships), []).append(name)
        return groups

    def other_pods(self, workload: Workload) -> list[Object]:
        """Returns the pods of other workloads that can keep a new pod of this one off a node."""
        return self._other_pods.affecting(workload)

    def dependence(self, workload: Workload) -> str:
        """Names the pods that also decide which node accepts a new pod of the workload; empty if there are none."""
        pods = self.other_pods(workload)
        if pods:
            return f"other pods, such as {pods[0]['metadata']['name']}"
        if required_affinity(workload.pod, "podAffinity"):
            return "its required pod affinity"
        return ""

    def canonical_key(self, key: str) -> str:
        """Returns `ZONE` for a label that divides the nodes into the same zones, as that of a CSI driver does."""
        if key not in self._zone_keys:
            zones = self.inventory.domains_by_node(ZONE)
            values = self.inventory.domains_by_node(key)
            pairs = {(zones[node], values[node]) for node in zones.keys() & values.keys()}
            is_one_to_one = len(pairs) == len(set(zones.values())) == len(set(values.values())) > 0
            self._zone_keys[key] = "zone" in key and is_one_to_one

        return ZONE if self._zone_keys[key] else key

    def volumes(self, workload: Workload) -> list[Volume] | None:
        """Returns the workload's volumes that only some nodes can mount; None if the user may not list them."""
        return restricted_volumes(self.inventory, workload)

    def ties(self, workload: Workload, key: str) -> dict[str, Tie]:
        """Returns, for each pod that a volume ties to one domain of ``key``, one such volume."""
        ties: dict[str, Tie] = {}
        for volume in self.volumes(workload) or ():
            domain = self._only_domain(volume, key)
            if domain:
                ties.setdefault(volume.pod, Tie(volume, domain))
        return ties

    def _only_domain(self, volume: Volume, key: str) -> str:
        """Returns the one domain in which a volume can be mounted; empty if there are several."""
        if key == HOSTNAME and _is_zonal(volume):
            return ""  # a zone may have one node now, and another one later

        domains = self.domains([volume.affinity], key, taints=False)
        if not domains:  # no node matches, but the affinity itself may name the domain
            return node_affinity.only_value(volume.affinity, equivalent_keys(key))
        return min(domains) if len(domains) == 1 else ""


def _is_zonal(volume: Volume) -> bool:
    """Whether the node affinity of a volume only names zones and regions."""
    for term in node_affinity.terms(volume.affinity):
        for requirement in term:
            if "zone" not in requirement["key"] and "region" not in requirement["key"]:
                return False
    return True


def equivalent_keys(key: str) -> tuple[str, ...]:
    """Returns the keys by which a node selector can name a domain of ``key``."""
    return {HOSTNAME: NODE_KEYS, ZONE: ZONE_KEYS}.get(key, (key,))
