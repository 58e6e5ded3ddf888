"""Why all replicas of a workload can run only on one node or in one zone, whatever its spread constraints say."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes import node_affinity
from pytest_k8sha.core.kubernetes.storage import claim_names, claim_template_names
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.models.scheduler.spread_terms import CONSTRAINTS, self_selecting_keys, terms_of
from pytest_k8sha.models.scheduler.topology import NODE_KEYS, PLACES, Topology, equivalent_keys
from pytest_k8sha.models.scheduler.volumes import access_modes, find_claim

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.model import Workload

POD = "spec.template.spec"


@dataclass(frozen=True)
class Confinement:
    """A cause that keeps all replicas of a workload on one node or in one zone, with its remedy.

    ``scalable`` is true if the cause is only that no other node exists now, and an autoscaler
    can add one.
    """

    code: str
    reason: str
    remedy: str
    field: str
    scalable: bool = False


def confinement(topology: Topology, workload: Workload, key: str) -> Confinement | None:
    """Returns the first cause that keeps all pods in one domain of `HOST` or `ZONE`."""
    finders = (
        _by_node_name,
        _by_selector,
        _by_volumes,
        _by_shared_claim,
        _by_pod_affinity,
        _by_nodes,
    )
    for find in finders:
        cause = find(topology, workload, key)
        if cause:
            return cause
    return None


def exceeds_each_zone(topology: Topology, workload: Workload) -> bool:
    """Whether required anti-affinity needs more nodes than any zone has or can get from an autoscaler."""
    if HOSTNAME not in self_selecting_keys(workload, "podAntiAffinity", during_update=False):
        return False

    spec = topology.specs(workload)[0]
    zones = topology.inventory.domains_by_node(ZONE)
    sizes = Counter(zones.get(node) for node in topology.matching(spec))
    growth = topology.autoscalers.growth(spec, HOSTNAME, (), 1)
    if len(sizes) < 2 or None in sizes or growth.domains or growth.possibly:
        return False

    return max(sizes.values()) < topology.inventory.wanted(workload)


def _by_node_name(_: Topology, workload: Workload, __: str) -> Confinement | None:
    node = workload.pod.get("nodeName")
    # A derived template is that of a running pod, whose nodeName the scheduler has set.
    if workload.derived or not node:
        return None

    field = f"{POD}.nodeName"
    reason = f"nodeName puts all replicas on {node}"
    remedy = f"remove {field}, unless the pods need that node's files or devices"
    return Confinement("node-name", reason, remedy, field)


def _by_selector(topology: Topology, workload: Workload, key: str) -> Confinement | None:
    """Finds a node selector or affinity that names a single domain. This needs no list of nodes."""
    specs = topology.specs(workload)
    for keys in (equivalent_keys(key), NODE_KEYS):
        values = {node_affinity.only_value(spec, keys) for spec in specs}
        if len(values) == 1 and values != {""}:
            selectors = node_affinity.describe(specs[0])
            # Report the node affinity if the nodeSelector alone is not the cause.
            if not node_affinity.only_value({"nodeSelector": specs[0].get("nodeSelector")}, keys):
                selectors.pop("nodeSelector", None)
            field, text = next(iter(selectors.items()))
            reason = f"{field} {text} allows only one {PLACES[key]} ({values.pop()})"
            remedy = f"change {POD}.{field} ({text}) so that it allows two or more {PLACES[key]}s"
            return Confinement("node-selector", reason, remedy, f"{POD}.{field}")
    return None


def _by_volumes(topology: Topology, workload: Workload, key: str) -> Confinement | None:
    """Finds that each pod has a volume that ties it to the same domain."""
    ties = list(topology.ties(workload, key).values())
    domains = {tie.domain for tie in ties}
    if len(domains) != 1 or len(ties) < len(topology.inventory.pods_of(workload)):
        return None

    domain = PLACES[key]
    reason = f"all its volumes are in one {domain}: {ties[0]}"
    step = f"give a replica a new volume in another {domain}, and fill it by replication or from a backup"
    if len(ties) > 2:  # after one move, maxSkew: 1 would still refuse a pod
        step += (
            f". Repeat that, one replica at a time, until they are spread evenly over all {domain}s"
        )
    remedy = f"first {step}: {ties[0]}, so a spread constraint alone leaves pods Pending"
    return Confinement("volume-affinity", reason, remedy, f"{POD}.volumes")


def _by_shared_claim(topology: Topology, workload: Workload, _: str) -> Confinement | None:
    """Finds a claim that all replicas mount, and that attaches to only one node."""
    # The template is that of only one of its pods, and the others may have their own claims.
    if workload.derived or workload.controllers:
        return None

    # A volumeClaimTemplate replaces the volume of the same name.
    replaced = claim_template_names(workload.spec)
    volumes = workload.pod.get("volumes") or []
    shared = [volume for volume in volumes if volume.get("name") not in replaced]

    for name in claim_names({"volumes": shared}):
        modes = access_modes(find_claim(topology.inventory, workload.namespace, name))
        if modes and all(mode.startswith("ReadWriteOnce") for mode in modes):
            claim = f"the {modes[0]} claim {name}"
            reason = f"all replicas mount {claim}, which attaches to one node"
            remedy = (
                "first give each replica its own claim (a StatefulSet with volumeClaimTemplates), or move the "
                f"data to a ReadWriteMany claim: a pod on another node cannot mount {claim}"
            )
            return Confinement("shared-claim", reason, remedy, f"{POD}.volumes")
    return None


def _by_pod_affinity(_: Topology, workload: Workload, key: str) -> Confinement | None:
    # Pods that share a node also share a zone.
    keys = self_selecting_keys(workload, "podAffinity", during_update=False)
    if not any(own in (key, HOSTNAME) for own in keys):
        return None

    field = f"{POD}.affinity.podAffinity"
    reason = f"a required podAffinity to its own pods keeps them in one {PLACES[key]}"
    remedy = f"remove the term of {field} that selects its own pods"
    return Confinement("pod-affinity", reason, remedy, field)


def _by_nodes(topology: Topology, workload: Workload, key: str) -> Confinement | None:
    """The cluster has several domains, but the nodes that accept the pods are all in one."""
    specs = topology.specs(workload)
    accepted = topology.domains(specs, key)
    if len(accepted) != 1 or len(topology.domains([{}], key, taints=False)) < 2:
        return None
    if key == ZONE and topology.matching(specs[0]) - topology.inventory.domains_by_node(key).keys():
        return None  # a node without the label may be in another zone

    [only] = accepted
    domain = PLACES[key]
    where = " in another zone" if key == ZONE else ""
    selectors = node_affinity.describe(specs[0])
    # If ignoring taints adds no domain, the selectors are the cause. Otherwise the taints are.
    if selectors and len(topology.domains(specs, key, taints=False)) == 1:
        field = f"{POD}.{next(iter(selectors))}"
        code = "node-selector"
        texts = " and ".join(f"{name} {text}" for name, text in selectors.items())
        reason = f"{texts} matches only one {domain} ({only})"
        remedy = f"add a node that matches {texts}{where}, or relax {field}"
    else:
        field = f"{POD}.tolerations"
        code = "untolerated-taints"
        reason = f"the pods tolerate the taints of only one {domain} ({only})"
        remedy = f"add a node that accepts the pods{where}"

    growth = topology.autoscalers.growth(specs[0], key, accepted, 1)
    if growth.domains and _can_get_min_domains(topology, workload, key):
        remedy = f"set minDomains: 2 in {CONSTRAINTS} for {key}: {growth.reason}, but only for a pod that is Pending"

    return Confinement(code, reason, remedy, field, scalable=bool(growth.domains))


def _can_get_min_domains(topology: Topology, workload: Workload, key: str) -> bool:
    """Whether a constraint over ``key`` lacks minDomains, which the API server accepts only with DoNotSchedule."""
    required = [term for term in terms_of(workload) if term.is_constraint and term.hard]
    return any(topology.canonical_key(t.key) == key and t.min_domains == 1 for t in required)
