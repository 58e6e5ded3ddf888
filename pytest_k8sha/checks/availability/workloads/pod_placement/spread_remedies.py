"""The weaknesses of spread constraints, and the remedies that the rules in `spread` recommend."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.checks.availability.workloads.fixes import spreading
from pytest_k8sha.checks.availability.workloads.pod_placement.confinement import confinement
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.rollouts import update_limits, uses_recreate
from pytest_k8sha.core.kubernetes.selectors import text
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.models.scheduler.spread_terms import CONSTRAINTS, Term, own_labels, terms_of
from pytest_k8sha.models.scheduler.topology import PLACES, Topology
from pytest_k8sha.models.workloads.custom_kinds import revision_labels

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.scheduler.volumes import Tie
    from pytest_k8sha.models.workloads.model import Inventory, Workload

COMPARED = 10
"""The number of other workloads that are examined for a selector that matches many."""
_CONSTRAINTS_SINCE = 18
"""The minor version of Kubernetes that enables topology spread constraints by default."""
_FIELDS_SINCE = 27
"""The same for ``nodeTaintsPolicy``, ``matchLabelKeys`` and ``minDomains``."""


class Weakness(NamedTuple):
    """Why a workload is not spread. Without a ``remedy``, the finding gets the usual one."""

    code: str
    observation: str
    remedy: str = ""
    field: str = CONSTRAINTS


class _VolumeZone(NamedTuple):
    """The zone to which volumes tie all replicas, and how many of its nodes accept them."""

    tie: Tie
    nodes: int


def terms_over(topology: Topology, workload: Workload, key: str) -> list[Term]:
    """Returns the spread constraints and anti-affinity terms of a workload for `HOST` or `ZONE`."""
    return [term for term in terms_of(workload) if topology.canonical_key(term.key) == key]


def counts_other_pods(topology: Topology, workload: Workload, term: Term) -> Weakness | None:
    """Finds a constraint that also counts other pods, which can balance a domain that has all replicas.

    Those are the pods of another workload, or the old pods during a rolling update.
    """
    if not term.is_constraint or term.per_revision:
        return None

    inventory = topology.inventory
    domain = PLACES[topology.canonical_key(term.key)]
    other = _other_workload(inventory, workload, term)
    if other:
        field = f"{term.field}.labelSelector"
        effect = f"its own replicas may share one {domain}"
        observation = (
            f"its labelSelector {text(term.selector)} also counts the pods of {other}, so {effect}"
        )
        remedy = f"set {field} to {own_labels(workload)}"
        return Weakness("spread-selector-too-broad", observation, remedy, field)

    if workload.kind != "Deployment" or uses_recreate(workload.spec):
        return None

    replicas = inventory.wanted(workload)
    limits = update_limits(value_at(workload.spec, "strategy.rollingUpdate"), replicas)
    surge = min(replicas, limits.surge)
    remaining_domains = len(topology.domains(topology.specs(workload), term.key)) - 1
    # The last new pod joins all others only if each other domain still has enough old pods.
    if not 0 < remaining_domains * (replicas - term.max_skew) <= surge:
        return None

    field = f"{term.field}.matchLabelKeys"
    effect = f"all {replicas} new pods may end up in one {domain}"
    observation = f"the constraint also counts the old pods during a rolling update, so {effect}"
    remedy = f"set {field}: [{revision_labels()[workload.kind]}]"
    return Weakness("spread-counts-old-pods", observation, remedy, field)


def _other_workload(inventory: Inventory, workload: Workload, term: Term) -> Workload | None:
    """A workload that the selector matches too. Those behind a common Service or of one operator are meant to be
    spread together, such as a canary or one StatefulSet for each zone."""
    if workload.operator or workload.controllers:
        return None

    templates = inventory.indexes.template_labels(workload.namespace)
    for other in islice(templates.select(term.selector), COMPARED):
        if str(other) == str(workload) or not other.scalable or not other.replicas:
            continue
        if other.labels == workload.labels:  # no selector could tell their pods apart
            continue

        theirs = {service["metadata"]["name"] for service in inventory.services_of(other)}
        ours = {service["metadata"]["name"] for service in inventory.services_of(workload)}
        if theirs.isdisjoint(ours):
            return other
    return None


def widest_key(topology: Topology, workload: Workload) -> str:
    """Returns the key over which to spread pods that all run on one node.

    They share its zone too, and a constraint over nodes alone turns off the scheduler's default spread over zones.
    """
    if topology.zoned and not any(confinement(topology, workload, key) for key in (HOSTNAME, ZONE)):
        return ZONE
    return HOSTNAME


def spread_remedy(
    topology: Topology, workload: Workload, key: str, *, restart: bool = False
) -> str:
    """Returns the steps that remove what confines the workload, and then add a constraint unless it has one."""
    replicas = max(2, topology.inventory.wanted(workload))
    terms = terms_over(topology, workload, key)
    binding = [term for term in terms if term.binds(replicas)]
    is_old_version = 0 < topology.minor_version < _FIELDS_SINCE

    # With minDomains, the new constraint itself makes an autoscaler add the missing node.
    cause = confinement(topology, workload, key)
    scales_up = bool(cause and cause.scalable) and not (binding or is_old_version)
    steps = [cause.remedy] if cause and not scales_up else []

    zone = _volume_zone(topology, workload) if key == HOSTNAME and not cause else None
    if zone and zone.nodes < 2:
        steps.append(
            f"first add a node in zone {zone.tie.domain}: {zone.tie}, where no second node accepts the pods"
        )

    if binding:
        gap = counts_other_pods(topology, workload, binding[0])
        if gap:
            steps.append(gap.remedy)
    elif is_old_version:
        steps.append(_step_for_old_version(workload, key, topology.minor_version))
    else:
        # DoNotSchedule excludes the nodes that lack the label.
        unlabeled = _unlabeled_nodes(topology, workload, key)
        if unlabeled:
            first = min(unlabeled)
            steps.append(
                f"label {first} and all other nodes with {key}, or the constraint excludes them"
            )

        # The constraint also counts the empty nodes of other zones, so it allows one replica on each node.
        lacks_spare_node = zone is not None and zone.nodes <= replicas
        may_require = bool(cause) or not (lacks_spare_node or _could_block(topology, workload, key))
        step = _constraint_step(workload, key, terms, may_require=may_require)
        if scales_up:
            step += ", minDomains: 2 (the autoscaler adds a node only for a pod that is Pending)"
        steps.append(step)

    if restart and not (cause and cause.code == "volume-affinity"):
        steps.append(_moving_step(topology, workload, key))
    return "; then ".join(steps)


def _moving_step(topology: Topology, workload: Workload, key: str) -> str:
    """Returns the step that moves the running pods. A restart does not move a pod away from its volume."""
    ties = topology.ties(workload, key)
    if not ties or len(ties) < len(topology.inventory.pods_of(workload)):
        return "restart the pods one at a time, so that the scheduler spreads them"

    return (
        f"take a backup, and give one replica at a time a new volume in a {PLACES[key]} that has fewer, until they "
        "are spread evenly. Delete a claim only if the other replicas have all its data"
    )


def _volume_zone(topology: Topology, workload: Workload) -> _VolumeZone | None:
    """Returns the zone of the volumes, if they alone keep the pods from the nodes of other zones."""
    cause = confinement(topology, workload, ZONE)
    if cause is None or cause.code != "volume-affinity":
        return None

    tie, *_ = topology.ties(workload, ZONE).values()
    zones = topology.inventory.domains_by_node(ZONE)
    accepting = topology.matching(topology.specs(workload)[0])
    in_zone = [node for node in accepting if zones.get(node) == tie.domain]
    if len(in_zone) == len(accepting):
        return None
    return _VolumeZone(tie, len(in_zone))


def _unlabeled_nodes(topology: Topology, workload: Workload, key: str) -> list[str]:
    """Returns the nodes that accept the workload's pods, and lack a topology label."""
    labeled = topology.inventory.domains_by_node(key)
    if len(labeled) == len(topology.nodes):
        return []

    accepting = topology.matching(topology.specs(workload)[0])
    return [node for node in accepting if node not in labeled]


def _constraint_step(workload: Workload, key: str, terms: list[Term], *, may_require: bool) -> str:
    """Returns the step of a remedy that adds a constraint over ``key``, or corrects one of the ``terms``."""
    # The API server rejects two constraints with the same topologyKey and whenUnsatisfiable.
    existing = [term for term in terms if term.is_constraint and (term.selects_self or term.hard)]
    is_preferred = any(not term.hard and term.max_skew == 1 for term in existing)
    if is_preferred and not may_require:
        domain = PLACES[key]
        return (
            f"keep the preference, because DoNotSchedule could leave a pod Pending, and make sure that another "
            f"{domain} has room for a replica and can attach its volumes, if it has any"
        )

    action = f"change {existing[0].field} to" if existing else f"add to {CONSTRAINTS}"

    mode = "ScheduleAnyway (DoNotSchedule could leave a pod Pending)"
    if may_require:
        mode = "DoNotSchedule"

    label = revision_labels().get(workload.kind)
    revision = f", matchLabelKeys: [{label}]" if label else ""
    return (
        f"{action}: topologyKey: {key}, maxSkew: 1, whenUnsatisfiable: {mode}, nodeTaintsPolicy: Honor, "
        f"labelSelector: {own_labels(workload)}{revision}"
    )


def _step_for_old_version(workload: Workload, key: str, minor: int) -> str:
    """Returns a preference, because a requirement would leave pods Pending during a drain or an update."""
    term = f"topologyKey: {key}, labelSelector: {own_labels(workload)}"
    if minor < _CONSTRAINTS_SINCE:
        return f"give spec.template.spec.affinity.podAntiAffinity a preferred term with weight: 100, {term}"
    return f"give {CONSTRAINTS} an entry with {term}, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway"


def _could_block(topology: Topology, workload: Workload, key: str) -> bool:
    """Whether a new required constraint could conflict with the others. One over nodes comes with one over zones."""
    new = {"nodeTaintsPolicy": "Honor", "labelSelector": {"matchLabels": workload.labels}}
    by_key: dict[str, Object] = {}
    if topology.zoned:
        by_key[ZONE] = new | {"topologyKey": ZONE}
    for term in terms_of(workload):
        if term.is_constraint and term.hard:
            by_key[term.key] = term.obj | {"nodeTaintsPolicy": "Honor"}
    by_key[key] = new | {"topologyKey": key}

    return spreading.blocks(topology, workload, list(by_key.values()))
