"""Why all replicas of a workload can run only on one node or in one zone, whatever its spread constraints say."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass

from pytest_k8sha.clusters.kube.selectors import selects
from pytest_k8sha.rules.workloads import node_affinity
from pytest_k8sha.rules.workloads.model import HOST, ZONE, Workload
from pytest_k8sha.rules.workloads.spread_terms import (
    CONSTRAINTS,
    REQUIRED,
    affinity_selector,
    terms_of,
)
from pytest_k8sha.rules.workloads.topology import (
    NODE_KEYS,
    PLACES,
    Topology,
    claim_names,
    equivalent_keys,
)

POD = "spec.template.spec"


@dataclass(frozen=True)
class Confinement:
    """``scalable``: the cause is only that no other node exists now, and an autoscaler can add one."""

    code: str
    reason: str
    remedy: str
    field: str
    scalable: bool = False


def confinement(topology: Topology, workload: Workload, key: str) -> Confinement | None:
    """The first cause that keeps all pods in one domain of `HOST` or `ZONE`."""
    finders = (
        _by_node_name,
        _by_selector,
        _by_volumes,
        _by_shared_claim,
        _by_pod_affinity,
        _by_nodes,
    )
    return next(filter(None, (find(topology, workload, key) for find in finders)), None)


def exceeds_each_zone(topology: Topology, workload: Workload) -> bool:
    """Whether required anti-affinity needs more nodes than any zone has or can get from an autoscaler."""
    if not any(
        t.key == HOST and t.hard and t.selects_self and not t.is_constraint
        for t in terms_of(workload)
    ):
        return False

    spec = topology.specs(workload)[0]
    zones = topology.inventory.domains_by_node(ZONE)
    sizes = Counter(map(zones.get, topology.matching(spec)))
    growth = topology.autoscalers.growth(spec, HOST, (), 1)
    is_fixed = len(sizes) > 1 and None not in sizes and not (growth.domains or growth.possibly)
    return is_fixed and max(sizes.values()) < topology.inventory.wanted(workload)


def _by_node_name(_: Topology, workload: Workload, __: str) -> Confinement | None:
    if workload.derived or not (node := workload.pod.get("nodeName")):
        return None
    field = f"{POD}.nodeName"
    reason = f"nodeName puts all replicas on {node}"
    return Confinement(
        "node-name",
        reason,
        f"remove {field}, unless the pods need that node's files or devices",
        field,
    )


def _by_selector(topology: Topology, workload: Workload, key: str) -> Confinement | None:
    """The selector itself names one domain, so this needs no nodes."""
    specs = topology.specs(workload)
    for keys in (equivalent_keys(key), NODE_KEYS):
        values = {node_affinity.only_value(spec, keys) for spec in specs}
        if len(values) == 1 and values != {""}:
            selectors = node_affinity.describe(specs[0])
            if not node_affinity.only_value({"nodeSelector": specs[0].get("nodeSelector")}, keys):
                selectors.pop("nodeSelector", None)
            field, text = next(iter(selectors.items()))
            reason = f"{field} {text} allows only one {PLACES[key]} ({values.pop()})"
            remedy = f"change {POD}.{field} ({text}) so that it allows two or more {PLACES[key]}s"
            return Confinement("node-selector", reason, remedy, f"{POD}.{field}")
    return None


def _by_volumes(topology: Topology, workload: Workload, key: str) -> Confinement | None:
    ties = topology.ties(workload, key)
    domain = PLACES[key]
    if len({tie.domain for tie in ties.values()}) != 1 or len(ties) < len(
        topology.inventory.pods_of(workload)
    ):
        return None

    tie = next(iter(ties.values()))
    remedy = f"first give a replica a new volume in another {domain}, and fill it by replication or from a backup: "
    remedy += f"{tie}, so a spread constraint alone leaves pods Pending"
    return Confinement(
        "volume-affinity", f"all its volumes are in one {domain}: {tie}", remedy, f"{POD}.volumes"
    )


def _by_shared_claim(topology: Topology, workload: Workload, _: str) -> Confinement | None:
    templates = {
        t.get("metadata", {}).get("name") for t in workload.spec.get("volumeClaimTemplates") or []
    }
    volumes = [
        volume
        for volume in workload.pod.get("volumes") or []
        if volume.get("name") not in templates
    ]
    for name in (
        () if workload.derived or workload.controllers else claim_names({"volumes": volumes})
    ):
        claims = (
            topology.inventory.indexes.objects_by_name(
                "", "PersistentVolumeClaim", workload.namespace
            )
            or {}
        )
        modes = (claims.get(name, {}).get("spec") or {}).get("accessModes") or []
        if modes and all(mode.startswith("ReadWriteOnce") for mode in modes):
            reason = f"all replicas mount the {modes[0]} claim {name}, which attaches to one node"
            remedy = "first give each replica its own claim (a StatefulSet with volumeClaimTemplates), or move the "
            remedy += f"data to a ReadWriteMany claim: a pod on another node cannot mount the {modes[0]} claim {name}"
            return Confinement("shared-claim", reason, remedy, f"{POD}.volumes")
    return None


def _by_pod_affinity(_: Topology, workload: Workload, key: str) -> Confinement | None:
    field = f"{POD}.affinity.podAffinity"
    for term in ((workload.pod.get("affinity") or {}).get("podAffinity") or {}).get(REQUIRED) or []:
        if term.get("topologyKey") in {key, HOST} and selects(
            affinity_selector(workload, term), workload.labels
        ):
            reason = f"a required podAffinity to its own pods keeps them in one {PLACES[key]}"
            return Confinement(
                "pod-affinity",
                reason,
                f"remove the term of {field} that selects its own pods",
                field,
            )
    return None


def _by_nodes(topology: Topology, workload: Workload, key: str) -> Confinement | None:
    """The cluster has several domains, but the nodes that accept the pods are all in one."""
    specs = topology.specs(workload)
    domain = PLACES[key]
    accepted = topology.domains(specs, key)
    if len(accepted) != 1 or len(topology.domains([{}], key, taints=False)) < 2:
        return None
    if key == ZONE and topology.matching(specs[0]) - topology.inventory.domains_by_node(key).keys():
        return None  # a node without the label may be in another zone

    [only], selectors = accepted, node_affinity.describe(specs[0])
    growth = topology.autoscalers.growth(specs[0], key, accepted, 1)
    if selectors and len(topology.domains(specs, key, taints=False)) == 1:
        field = f"{POD}.{next(iter(selectors))}"
        code = "node-selector"
        texts = " and ".join(f"{name} {text}" for name, text in selectors.items())
        reason = f"{texts} matches only one {domain} ({only})"
        remedy = f"add a node that matches {texts}{' in another zone' if key == ZONE else ''}, or relax {field}"
    else:
        field = f"{POD}.tolerations"
        code = "untolerated-taints"
        reason = f"the pods tolerate the taints of only one {domain} ({only})"
        remedy = f"add a node that accepts the pods{' in another zone' if key == ZONE else ''}"

    if growth.domains:
        remedy = f"set minDomains: 2 in {CONSTRAINTS} for {key}: {growth.reason}, but only for a pod that is Pending"

    return Confinement(code, reason, remedy, field, scalable=bool(growth.domains))
