"""The nodes and zones that a workload's pods can run in, given their selectors, tolerations and volumes."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass
from functools import cache, cached_property

from pytest_k8sha.clusters.kube.label_index import SelectorIndex
from pytest_k8sha.clusters.kube.objects import is_being_deleted, is_terminated, labels_of, value_at
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.rules.workloads import node_affinity, node_lifecycle
from pytest_k8sha.rules.workloads.model import HOST, ZONE, Inventory, Object, Workload
from pytest_k8sha.rules.workloads.node_autoscalers import NodeAutoscalers
from pytest_k8sha.rules.workloads.spread_terms import REQUIRED, Term, terms_of
from pytest_k8sha.rules.workloads.taints import admits

PLACES = {HOST: "node", ZONE: "zone"}
REHEARSE = "`k8sha whatif` asks the real scheduler"

ZONE_KEYS = (ZONE, "failure-domain.beta.kubernetes.io/zone")
NODE_KEYS = (HOST, node_affinity.NODE_NAME)

SCHEDULING = ("nodeSelector", "affinity", "tolerations")
"""The fields of a pod spec that admission may extend, and that may differ between the pods of an operator."""


@dataclass(frozen=True)
class Volume:
    """A PersistentVolume that only some nodes can mount. ``affinity`` is a pod spec that selects those nodes."""

    name: str
    claim: str
    pod: str
    affinity: Object


@dataclass(frozen=True)
class Tie:
    """A volume that ties its pod to one node or zone."""

    volume: Volume
    domain: str

    def __str__(self) -> str:
        volume = self.volume
        return f"PersistentVolume {volume.name} (claim {volume.claim}) ties {volume.pod} to {self.domain}"


class Topology:
    """Caches the nodes of each selector, since many workloads have the same one."""

    def __init__(self, inventory: Inventory) -> None:
        self.inventory = inventory
        self.autoscalers = NodeAutoscalers(inventory)
        self._matching: dict[str, frozenset[str]] = {}
        self._domains: dict[tuple[str, tuple[frozenset[str], ...]], set[str]] = {}
        self._zone_keys: dict[str, bool] = {}
        self.groups = cache(self._groups)
        self._intersection = cache(frozenset[str].intersection)
        self._labelled = cache(lambda key: frozenset(inventory.domains_by_node(key)))
        self._ready = cache(lambda: frozenset(node["metadata"]["name"] for node in inventory.nodes))
        self.harmless: set[Hashable] = set()
        """The cases in which `Scheduling` found no obstacle."""

    @cached_property
    def nodes(self) -> list[Object]:
        """All nodes, as they would be if they were ready and not cordoned."""
        nodes = []
        for node in (*self.inventory.nodes, *self.inventory.resting):
            taints = [
                t for t in value_at(node, "spec.taints") or [] if not node_lifecycle.is_temporary(t)
            ]
            nodes.append({"metadata": node["metadata"], "spec": {"taints": taints}})
        return nodes

    @cached_property
    def zoned(self) -> bool:
        """Whether the cluster has two zones, including zones that are down or cordoned."""
        return len(set(self.inventory.domains_by_node(ZONE).values())) >= 2

    def specs(self, workload: Workload) -> list[Object]:
        """The template with the `SCHEDULING` fields of each pod, without duplicates."""
        pods = self.inventory.pods_of(workload)
        fields = [{k: pod["spec"][k] for k in SCHEDULING if k in pod["spec"]} for pod in pods]
        return [
            {**workload.pod, **values}
            for values in {repr(values): values for values in fields or [{}]}.values()
        ]

    def matching(self, spec: Object, *, taints: bool = True) -> frozenset[str]:
        """The names of the `nodes` that accept a pod spec."""
        key = repr((node_affinity.terms(spec), spec.get("tolerations"), taints))
        if key not in self._matching:
            self._matching[key] = frozenset(
                node["metadata"]["name"]
                for node in self.nodes
                if node_affinity.matches(spec, node)
                and (not taints or admits(node, spec.get("tolerations") or []))
            )
        return self._matching[key]

    def domains(self, specs: list[Object], key: str, *, taints: bool = True) -> set[str]:
        """The values of a topology label on the nodes that accept any of the pod specs. Do not change the result."""
        nodes = tuple(self.matching(spec, taints=taints) for spec in specs)
        if (key, nodes) not in self._domains:
            values = self.inventory.domains_by_node(key)
            self._domains[key, nodes] = {
                values[node] for names in nodes for node in names & values.keys()
            }
        return self._domains[key, nodes]

    def usable(self, spec: Object, volumes: list[Volume]) -> frozenset[str]:
        """The ready, schedulable nodes that accept a pod spec and can mount the volumes."""
        assigned = [frozenset({spec["nodeName"]})] if spec.get("nodeName") else []
        mounting = (self.matching(volume.affinity, taints=False) for volume in volumes)
        return self._intersection(self.matching(spec), self._ready(), *assigned, *mounting)

    def eligible(self, spec: Object, term: Term, terms: list[Term]) -> frozenset[str]:
        """The nodes whose pods one of a pod's required ``terms`` counts (``calPreFilterState``)."""
        if not term.is_constraint:
            return self._labelled(term.key)
        spec = (
            {"tolerations": spec.get("tolerations")}
            if term.obj.get("nodeAffinityPolicy") == "Ignore"
            else spec
        )
        nodes = self.usable(spec, []) if term.honors else self.matching(spec, taints=False)
        return self._intersection(nodes, *(self._labelled(t.key) for t in terms if t.is_constraint))

    def _groups(
        self, keys: tuple[str, ...], sets: tuple[frozenset[str], ...]
    ) -> dict[Hashable, list[str]]:
        """The names of the nodes, grouped by their values of the ``keys`` and by the ``sets`` that they are in."""
        labels = [self.inventory.domains_by_node(key) for key in keys if key != HOST]
        names = (node["metadata"]["name"] for node in self.nodes)
        return grouped(
            ((*(each.get(name) for each in labels), *(name in s for s in sets)), name)
            for name in names
        )

    @cached_property
    def _anti_affinity(self) -> SelectorIndex[tuple[Object, Object]]:
        pods = self.inventory.pods
        path = f"spec.affinity.podAntiAffinity.{REQUIRED}"
        terms = ((pod, term) for pod in pods for term in value_at(pod, path) or ())
        return SelectorIndex((term.get("labelSelector"), (pod, term)) for pod, term in terms)

    def other_pods(self, workload: Workload) -> list[Object]:
        """The pods of others that its required terms count, whose anti-affinity selects it, or with its host ports."""
        inventory = self.inventory

        def scope(term: Object, namespace: str) -> list[str]:
            if "namespaceSelector" in term:
                return [*inventory.indexes.pods]
            return term.get("namespaces") or [namespace]

        selecting = self._anti_affinity.matching(workload.labels)
        pods = [
            pod
            for pod, term in selecting
            if workload.namespace in scope(term, pod["metadata"]["namespace"])
        ]
        for term in (term for term in terms_of(workload) if term.hard and not term.per_revision):
            selector = term.selector if term.is_constraint else term.obj.get("labelSelector")
            for namespace in scope(term.obj, workload.namespace):
                pods += inventory.indexes.pod_labels(namespace).select(selector)

        ports = set(workload.host_ports)
        if ports:
            pods += [
                pod for pod in inventory.pods if ports.intersection(Workload(pod, pod).host_ports)
            ]

        its_pods = set(map(id, inventory.pods_of(workload)))
        return [
            pod
            for pod in pods
            if not (id(pod) in its_pods or is_terminated(pod) or is_being_deleted(pod))
        ]

    def dependence(self, workload: Workload) -> str:
        """Names the pods that also decide which node accepts a new pod of the workload; empty if there are none."""
        pods = self.other_pods(workload)
        if pods:
            return f"other pods, such as {pods[0]['metadata']['name']}"
        if not value_at(workload.pod, f"affinity.podAffinity.{REQUIRED}"):
            return ""
        return "its required pod affinity"

    def canonical_key(self, key: str) -> str:
        """`ZONE` for a label that divides the nodes into the same zones, such as that of a CSI driver; else the key."""
        if key not in self._zone_keys:
            zones = self.inventory.domains_by_node(ZONE)
            values = self.inventory.domains_by_node(key)
            pairs = {(zones[node], values[node]) for node in zones.keys() & values.keys()}
            equivalent = len(pairs) == len(set(zones.values())) == len(set(values.values())) > 0
            self._zone_keys[key] = "zone" in key and equivalent

        return ZONE if self._zone_keys[key] else key

    def volumes(self, workload: Workload) -> list[Volume] | None:
        """The volumes of its pods, or else of its template, that only some nodes can mount. None if the user may not
        list claims or volumes."""
        indexes = self.inventory.indexes
        volumes = []
        pods = {
            f"pod {pod['metadata']['name']}": pod["spec"]
            for pod in self.inventory.pods_of(workload)
        }
        for pod, spec in (pods or {"its pods": workload.pod}).items():
            for name in claim_names(spec):
                claims = indexes.objects_by_name("", "PersistentVolumeClaim", workload.namespace)
                persistent = indexes.objects_by_name("", "PersistentVolume", "")
                if claims is None or persistent is None:
                    return None

                volume = persistent.get(
                    (claims.get(name, {}).get("spec") or {}).get("volumeName", "")
                )
                if volume and (affinity := _affinity(volume)):
                    volumes.append(Volume(volume["metadata"]["name"], name, pod, affinity))
        return volumes

    def ties(self, workload: Workload, key: str) -> dict[str, Tie]:
        """For each pod that a volume ties to one domain of ``key``, one such volume."""
        ties: dict[str, Tie] = {}
        for volume in self.volumes(workload) or ():
            keys = {
                requirement["key"]
                for term in node_affinity.terms(volume.affinity)
                for requirement in term
            }
            if key == HOST and all("zone" in name or "region" in name for name in keys):
                continue  # a zone may have one node now, and another one later

            domains = self.domains([volume.affinity], key, taints=False)
            domains = domains or {
                node_affinity.only_value(volume.affinity, equivalent_keys(key))
            } - {""}
            if len(domains) == 1:
                ties.setdefault(volume.pod, Tie(volume, min(domains)))
        return ties


def equivalent_keys(key: str) -> tuple[str, ...]:
    """The keys by which a node selector can name a domain of ``key``."""
    return {HOST: NODE_KEYS, ZONE: ZONE_KEYS}.get(key, (key,))


def claim_names(spec: Object) -> list[str]:
    """The PersistentVolumeClaims that a pod spec mounts."""
    claims = (volume.get("persistentVolumeClaim") for volume in spec.get("volumes") or ())
    return [str(claim.get("claimName")) for claim in claims if claim]


def _affinity(volume: Object) -> Object:
    """The scheduler honors ``spec.nodeAffinity``, and the zone labels of older volumes, which join zones by ``__``."""
    required = ((volume.get("spec") or {}).get("nodeAffinity") or {}).get("required")
    labels = labels_of(volume)
    if not required and (zones := next((labels[key] for key in ZONE_KEYS if key in labels), "")):
        in_zones = {"key": ZONE, "operator": "In", "values": zones.split("__")}
        required = {"nodeSelectorTerms": [{"matchExpressions": [in_zones]}]}

    return node_affinity.requiring(required) if required else {}
