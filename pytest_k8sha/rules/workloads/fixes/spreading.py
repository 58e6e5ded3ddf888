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
from pytest_k8sha.rules.workloads.spread_terms import REQUIRED, Term, terms_of
from pytest_k8sha.rules.workloads.topology import PLACES, claim_names

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding

REPLICAS = 3
"""The number of replicas that a fix scales a workload to."""
REVISION = "pod-template-hash"
SINCE = 27
"""The minor version of Kubernetes in which both nodeTaintsPolicy and matchLabelKeys are enabled by default."""

CODES = frozenset(
    {
        "missing-spread-constraint",
        "spread-not-enforced",
        "spread-selector-mismatch",
        "spread-counts-old-pods",
        "node-taints-ignored",
        "replicas-colocated",
    }
)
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
    """None if required constraints could leave a pod Pending, or move it away from its data."""
    terms = list(terms_of(workload))
    if planner.minor_version < SINCE or not workload.scalable or _has_other_restrictions(workload, terms):
        return None
    zones, replicas = planner.nodes_by_zone(workload), max(2, planner.inventory.wanted(workload))
    possible = {HOST: zones.total() > 1, ZONE: len(zones) > 1 and "" not in zones}
    keys = [key for key in PLACES if possible[key] and not confinement(planner.topology, workload, key)]
    bound = {term.key for term in terms if term.binds(replicas)}
    if len(keys) == 2 and not bound >= {*keys} and _can_deadlock(planner, workload):
        keys = [HOST] if HOST in bound else [ZONE]
    constraints = [
        _complete(workload, term.obj) if term.key in keys and term.binds(replicas) else term.obj
        for term in terms
        if term.is_constraint and (term.key in bound or term.key not in keys or not (term.hard or term.selects_self))
    ]
    for key in (key for key in keys if key not in bound):
        required = {"topologyKey": key, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
        constraints.append(_complete(workload, {**required, "labelSelector": workload.spec["selector"]}))
    return Spread(constraints, tuple(keys)) if keys else None


def _has_other_restrictions(workload: Workload, terms: list[Term]) -> bool:
    """Whether volumes, other pods or other topology keys also decide where a pod may run."""
    pod = workload.pod
    has_volumes = any(claim_names(pod)) or any("hostPath" in volume for volume in pod.get("volumes") or [])
    return bool(has_volumes or value_at(pod, f"affinity.podAffinity.{REQUIRED}")) or any(
        term.key not in PLACES
        or term.obj.get("nodeAffinityPolicy") == "Ignore"
        or not (term.is_constraint or term.selects_self)
        for term in terms
        if term.hard
    )


def _can_deadlock(planner: Planner, workload: Workload) -> bool:
    """Whether the zone constraint can require a zone in which the node constraint allows no further pod.

    This happens once each node of the smallest zone has a pod while a larger zone still has an empty node. A
    StatefulSet starts from its current placement, so zones of equal size do not rule it out. Neither do they
    while one node is drained.
    """
    sizes, scaler = sorted(planner.nodes_by_zone(workload).values()), planner.inventory.indexes.autoscaler_of(workload)
    sizes[0] = max(1, sizes[0] - 1)
    most = max(REPLICAS, workload.replicas, value_at(scaler, "spec.maxReplicas") or 0)
    if workload.kind == "Deployment" and min(sizes) == max(sizes):
        return False
    return bool(most > sum(min(size, min(sizes) + 1) for size in sizes))


def _complete(workload: Workload, constraint: Object) -> Object:
    """Makes a required constraint ignore lost nodes, and the old pods of a Deployment."""
    keys = constraint.get("matchLabelKeys") or []
    revision = {"matchLabelKeys": [*keys, REVISION]} if workload.kind == "Deployment" and REVISION not in keys else {}
    return {**constraint, "nodeTaintsPolicy": "Honor", **revision}


@per_workload
def of_workload(planner: Planner, workload: Workload) -> Fix | None:
    spread = plan(planner, workload) if rollouts.is_safe(planner, workload) else None
    if spread is None or not (spec := spread.patch(workload)):
        return None
    summary = f"Require the pods of {workload} to spread over {spread}; {rollouts.side_effect(workload)}."
    return Fix(summary, (changes.patch(workload.obj, {"spec": spec}, "merge"),))


def over(planner: Planner, workload: Workload, domain: str) -> Fix | None:
    """The fix, if it spreads the workload over a ``node`` or ``zone`` domain."""
    spread = plan(planner, workload)
    return of_workload(planner, workload) if spread and domain in map(PLACES.get, spread.keys) else None


def fix(planner: Planner, result: Finding) -> Fix | None:
    """The fix of AVL-SPR-001, AVL-SPR-002 and AVL-PLC-001."""
    workload, (cause, _, domain) = planner.workload(result), result.code.partition(":")
    return over(planner, workload, domain) if workload and cause in CODES else None
