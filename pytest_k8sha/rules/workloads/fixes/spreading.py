"""The fix that spreads a workload over nodes and zones."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.fix import Fix
from pytest_k8sha.rules.workloads.confinement import confinement
from pytest_k8sha.rules.workloads.fixes import rollouts
from pytest_k8sha.rules.workloads.fixes.planner import Planner, per_workload
from pytest_k8sha.rules.workloads.model import HOST, ZONE, Object, Workload
from pytest_k8sha.rules.workloads.objects import value_at
from pytest_k8sha.rules.workloads.scheduler.search import Scheduling
from pytest_k8sha.rules.workloads.scheduler.spread_terms import REQUIRED, required_terms, terms_of
from pytest_k8sha.rules.workloads.scheduler.topology import PLACES, Topology
from pytest_k8sha.rules.workloads.scheduler.volumes import claim_names

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding

REPLICAS = 3
"""The number of replicas that a fix scales a workload to."""
REVISION = "pod-template-hash"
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
    """Requires a spread over nodes and zones, or else over one of them and prefers the other. None if each of these
    could leave a pod Pending, or move it away from its data."""
    terms = list(terms_of(workload))
    if (
        planner.minor_version < SINCE
        or not workload.scalable
        or _has_other_restrictions(planner, workload)
    ):
        return None

    zones = planner.nodes_by_zone(workload)
    replicas = max(2, planner.inventory.wanted(workload))
    possible = {HOST: zones.total() > 1, ZONE: len(zones) > 1 and "" not in zones}
    keys = [
        key for key in PLACES if possible[key] and not confinement(planner.topology, workload, key)
    ]
    bound = {term.key for term in terms if term.binds(replicas)}
    for required in ({*keys}, {*keys} & bound or {*keys[-1:]}) if keys else ():
        constraints = [
            _complete(workload, term.obj) if term.key in keys and term.binds(replicas) else term.obj
            for term in terms
            if term.is_constraint
            and (term.key in bound or term.key not in keys or not (term.hard or term.selects_self))
        ]
        for key in (key for key in keys if key not in bound):
            mode = {"whenUnsatisfiable": "DoNotSchedule" if key in required else "ScheduleAnyway"}
            added = {
                "topologyKey": key,
                "maxSkew": 1,
                **mode,
                "labelSelector": workload.spec["selector"],
            }
            constraints.append(_complete(workload, added))

        if not blocks(planner.topology, workload, constraints):
            return Spread(constraints, tuple(keys))
    return None


def _has_other_restrictions(planner: Planner, workload: Workload) -> bool:
    """Whether volumes or other pods also decide where a pod may run."""
    pod = workload.pod
    has_volumes = any(claim_names(pod)) or any(
        "hostPath" in volume for volume in pod.get("volumes") or []
    )
    has_affinity = value_at(pod, f"affinity.podAffinity.{REQUIRED}")
    return bool(has_volumes or has_affinity or planner.topology.other_pods(workload))


def blocks(topology: Topology, workload: Workload, constraints: list[Object]) -> bool:
    """Whether one of these constraints may keep a pod Pending, at the lowest or the highest number of replicas. A
    Deployment places its new pods afresh; a StatefulSet starts from its current placement."""
    spec = workload.pod | {"topologySpreadConstraints": constraints}
    template = {"metadata": {"labels": workload.labels}, "spec": spec}
    terms = required_terms(Workload(workload.obj, template))
    inventory = topology.inventory
    pods = [] if workload.kind == "Deployment" else inventory.pods_of(workload)
    most = value_at(inventory.indexes.autoscaler_of(workload), "spec.maxReplicas") or 0
    if (
        len(terms) == 1
        and terms[0].honors
        and terms[0].min_domains == 1
        and not topology.volumes(workload)
    ):
        # else its emptiest domain always has a node.
        return terms[0].obj.get("nodeAffinityPolicy") == "Ignore"

    return any(
        any(term.is_constraint for term in obstacle.terms)
        or not (obstacle.terms or obstacle.certain)
        for replicas in {max(REPLICAS, workload.replicas), max(most, workload.replicas)}
        for obstacle in Scheduling(topology, workload, pods, replicas, terms).obstacles()
    )


def _complete(workload: Workload, constraint: Object) -> Object:
    """Makes a constraint ignore lost nodes, and the old pods of a Deployment."""
    keys = constraint.get("matchLabelKeys") or []
    revision = (
        {"matchLabelKeys": [*keys, REVISION]}
        if workload.kind == "Deployment" and REVISION not in keys
        else {}
    )
    return {**constraint, "nodeTaintsPolicy": "Honor", **revision}


@per_workload
def of_workload(planner: Planner, workload: Workload) -> Fix | None:
    spread = plan(planner, workload) if rollouts.is_safe(planner, workload) else None
    if spread is None or not (spec := spread.patch(workload)):
        return None
    summary = f"Spread the pods of {workload} over {spread}; {rollouts.side_effect(workload)}."
    return Fix(summary, (changes.patch(workload.obj, {"spec": spec}, "merge"),))


def over(planner: Planner, workload: Workload, domain: str) -> Fix | None:
    """The fix, if it spreads the workload over a ``node`` or ``zone`` domain."""
    spread = plan(planner, workload)
    if spread and domain in map(PLACES.get, spread.keys):
        return of_workload(planner, workload)
    return None


def fix(planner: Planner, result: Finding) -> Fix | None:
    """The fix of AVL-SPR-001, AVL-SPR-002 and AVL-PLC-001."""
    workload, (cause, _, domain) = planner.workload(result), result.code.partition(":")
    if workload and cause in CODES:
        return over(planner, workload, domain)
    return None
