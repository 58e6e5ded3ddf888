"""The fix that spreads a workload over nodes and zones."""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.workloads.fixes import rollouts
from pytest_k8sha.checks.availability.workloads.fixes.planner import Planner, per_workload
from pytest_k8sha.checks.availability.workloads.pod_placement.confinement import confinement
from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.kubernetes.objects import Object, value_at
from pytest_k8sha.core.kubernetes.owners import TEMPLATE_HASH
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.models.scheduler.search import Scheduling
from pytest_k8sha.models.scheduler.spread_terms import required_affinity, required_terms, terms_of
from pytest_k8sha.models.scheduler.topology import PLACES, Topology
from pytest_k8sha.models.workloads.budget_arithmetic import counts
from pytest_k8sha.models.workloads.model import Workload

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.fix import Fix

REPLICAS = 3
"""The number of replicas that a fix scales a workload to."""
SINCE = 27
"""The minor version of Kubernetes in which both nodeTaintsPolicy and matchLabelKeys are enabled by default."""

CODES = frozenset({"missing-spread-constraint", "spread-not-enforced", "spread-selector-mismatch"})
CODES |= {"spread-counts-old-pods", "node-taints-ignored", "replicas-colocated"}
"""The causes that the fix resolves."""


@dataclass(frozen=True)
class Spread:
    """The whole list of constraints that a workload should have, and the topology keys that it is then spread over."""

    constraints: list[Object]
    keys: tuple[str, ...]

    def patch(self, workload: Workload) -> Object:
        """Returns the ``spec`` of a merge patch; empty if nothing changes. A strategic merge patch cannot tell two
        constraints with the same topologyKey apart."""
        if self.constraints == (workload.pod.get("topologySpreadConstraints") or []):
            return {}
        return {"template": {"spec": {"topologySpreadConstraints": self.constraints}}}

    def __str__(self) -> str:
        return " and ".join(f"{PLACES[key]}s" for key in self.keys)


@per_workload
def plan(planner: Planner, workload: Workload) -> Spread | None:
    """Returns the spread constraints that a workload should have.

    Requires a spread over nodes and zones, or else over one of them and prefers the other. None if each of these
    could leave a pod Pending, or move it away from its data.
    """
    if planner.topology.minor_version < SINCE or not workload.scalable:
        return None
    if _has_other_restrictions(planner, workload):
        return None

    keys = _possible_keys(planner, workload)
    if not keys:
        return None

    replicas = max(2, planner.inventory.wanted(workload))
    bound = {term.key for term in terms_of(workload) if term.binds(replicas)}
    # If not both can be required: what is required already, or else the zones, which imply the nodes.
    fallback = bound.intersection(keys) or {keys[-1]}
    for required in (set(keys), fallback):
        constraints = _kept_constraints(workload, keys, bound, replicas)
        for key in keys:
            if key not in bound:
                constraints.append(_new_constraint(workload, key, is_required=key in required))

        if not blocks(planner.topology, workload, constraints):
            return Spread(constraints, tuple(keys))
    return None


def _possible_keys(planner: Planner, workload: Workload) -> list[str]:
    """Returns those of `HOST` and `ZONE` of which the pods can use at least two domains."""
    zones = planner.nodes_by_zone(workload)
    keys = []
    if zones.total() > 1:
        keys.append(HOSTNAME)
    if len(zones) > 1 and "" not in zones:  # a constraint would exclude the nodes without a zone
        keys.append(ZONE)
    return [key for key in keys if not confinement(planner.topology, workload, key)]


def _kept_constraints(
    workload: Workload, keys: list[str], bound: set[str], replicas: int
) -> list[Object]:
    """Returns the constraints that no new one replaces. ``bound`` are the keys over which a term already spreads."""
    kept = []
    for term in terms_of(workload):
        if not term.is_constraint:
            continue

        gets_new_constraint = term.key in keys and term.key not in bound
        if gets_new_constraint and (term.hard or term.selects_self):
            continue

        if term.key in keys and term.binds(replicas):
            kept.append(_complete(workload, term.obj))
        else:
            kept.append(term.obj)
    return kept


def _new_constraint(workload: Workload, key: str, *, is_required: bool) -> Object:
    constraint = {
        "topologyKey": key,
        "maxSkew": 1,
        "whenUnsatisfiable": "DoNotSchedule" if is_required else "ScheduleAnyway",
        "labelSelector": workload.spec["selector"],
    }
    return _complete(workload, constraint)


def _has_other_restrictions(planner: Planner, workload: Workload) -> bool:
    """Whether volumes or other pods also decide where a pod may run."""
    pod = workload.pod
    if any(claim_names(pod)) or any("hostPath" in volume for volume in pod.get("volumes") or []):
        return True
    return bool(required_affinity(pod, "podAffinity") or planner.topology.other_pods(workload))


def blocks(topology: Topology, workload: Workload, constraints: list[Object]) -> bool:
    """Whether one of these constraints may keep a pod Pending, at the lowest or the highest number of replicas."""
    spec = workload.pod | {"topologySpreadConstraints": constraints}
    template = {"metadata": {"labels": workload.labels}, "spec": spec}
    terms = required_terms(Workload(workload.obj, template))

    # The emptiest domain of a single such constraint always has a node, unless it counts nodes that the pods exclude.
    if len(terms) == 1 and terms[0].honors and terms[0].min_domains == 1:
        if not topology.volumes(workload):
            return terms[0].obj.get("nodeAffinityPolicy") == "Ignore"

    # A Deployment places its new pods afresh; a StatefulSet starts from its current placement.
    inventory = topology.inventory
    pods = [] if workload.kind == "Deployment" else inventory.pods_of(workload)
    max_replicas = value_at(inventory.indexes.autoscaler_of(workload), "spec.maxReplicas") or 0
    for replicas in {max(REPLICAS, workload.replicas), max(max_replicas, workload.replicas)}:
        for obstacle in Scheduling(topology, workload, pods, replicas, terms).obstacles():
            has_given_up = not (obstacle.terms or obstacle.certain)
            if has_given_up or any(term.is_constraint for term in obstacle.terms):
                return True
    return False


def _complete(workload: Workload, constraint: Object) -> Object:
    """Makes a constraint ignore lost nodes, and the old pods of a Deployment."""
    completed = {**constraint, "nodeTaintsPolicy": "Honor"}
    keys = constraint.get("matchLabelKeys") or []
    if workload.kind == "Deployment" and TEMPLATE_HASH not in keys:
        completed["matchLabelKeys"] = [*keys, TEMPLATE_HASH]
    return completed


@per_workload
def of_workload(planner: Planner, workload: Workload) -> Fix | None:
    """Returns the fix that applies `plan`; None if nothing would change, or if the rollout is not safe."""
    spread = plan(planner, workload) if rollouts.is_safe(planner, workload) else None
    if spread is None or not (spec := spread.patch(workload)):
        return None

    change = changes.patch(workload.obj, {"spec": spec}, "merge")
    return rollouts.template_fix(workload, f"Spread the pods of {workload} over {spread}", change)


def over(planner: Planner, workload: Workload, domain: str) -> Fix | None:
    """Returns `of_workload` if it spreads the pods over ``domain``, which is ``node`` or ``zone``."""
    spread = plan(planner, workload)
    if spread is None or domain not in map(PLACES.get, spread.keys):
        return None

    # Both need a decision first. What the spread leaves would come back as another problem.
    if planner.topology.zoned and ZONE not in spread.keys:
        return None
    if _needs_more_replicas(planner, workload):
        return None

    return of_workload(planner, workload)


def _needs_more_replicas(planner: Planner, workload: Workload) -> bool:
    """Whether a lost node or zone would leave fewer replicas than ``minAvailable``, even with an even spread."""
    inventory = planner.inventory
    zones = planner.nodes_by_zone(workload)
    domains = len(zones) if planner.topology.zoned else zones.total()
    lost = math.ceil(inventory.wanted(workload) / domains)

    for budget in inventory.budgets_of(workload):
        if value_at(budget, "spec.minAvailable") is None:
            continue

        selected, must_stay = counts(inventory, budget)
        # A budget that allows no eviction has a fix of its own, which removes minAvailable.
        if selected - lost < must_stay < selected:
            return True
    return False


def fix(planner: Planner, result: Finding) -> Fix | None:
    """The fix of AVL-SPR-001, AVL-SPR-002 and AVL-PLC-001."""
    workload = planner.workload(result)
    cause, _, domain = result.code.partition(":")
    if workload and cause in CODES:
        return over(planner, workload, domain)
    return None
