"""The rules for KubeFed's federated objects and replica scheduling preferences."""

from __future__ import annotations

import copy
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.patches import PatchOperation, apply_step
from pytest_k8sha.extension import FieldPath, LintRules, lint_rule, name_of, redact_text, value_at
from pytest_k8sha.lint.for_systems.federation import (
    BAD_DIVISION,
    BAD_OVERRIDE,
    NO_FAILOVER,
    NOT_PLACED,
    REJECTED,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding, Object, Scope

TYPES = "types.kubefed.io"
SCHEDULING = "scheduling.kubefed.io"
PREFERENCE = "ReplicaSchedulingPreference"
SCALABLE = ("FederatedDeployment", "FederatedReplicaSet")
NEED_SPEC = (*SCALABLE, "FederatedJob", "FederatedService", "FederatedIngress")
KINDS = (*NEED_SPEC, "FederatedConfigMap", "FederatedNamespace")
_FEDERATED = [(TYPES, kind) for kind in (*KINDS, "FederatedSecret")]
RESERVED_PATHS = ("/metadata/namespace", "/metadata/name", "/metadata/generateName", "/kind")
REPLICAS = "/spec/replicas"


def _preference_of(obj: Object, scope: Scope) -> Object | None:
    """Returns the ReplicaSchedulingPreference that applies to a federated object: it has the same name and kind."""
    preference = scope.by_name(SCHEDULING, PREFERENCE, obj["metadata"]["namespace"]).get(
        name_of(obj)
    )
    if value_at(preference, "spec.targetKind") != obj["kind"]:
        return None
    return preference


@lint_rule(NOT_PLACED, BAD_OVERRIDE, BAD_DIVISION, NO_FAILOVER, REJECTED, kinds=_FEDERATED)
def federated(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Yields the mistakes in the template, placement and overrides of a federated object."""
    spec = obj.get("spec") or {}
    at = FieldPath(obj, ("spec",))
    if obj["kind"] in NEED_SPEC and not value_at(spec, "template.spec"):
        kind = obj["kind"].removeprefix("Federated")
        message = f"spec.template has no spec, so no cluster gets a valid {kind}"
        yield NOT_PLACED.failed(
            "empty-template", at / "template", message, f"put the {kind} under spec.template"
        )

    annotations = value_at(spec, "template.metadata.annotations")
    if annotations:
        message = f"KubeFed drops the annotations of a template, so no cluster gets {', '.join(sorted(annotations))}"
        remedy = "set them for each cluster with an override: {op: add, path: /metadata/annotations, value: {…}}"
        yield NOT_PLACED.failed(
            "annotations-dropped", at / "template" / "metadata" / "annotations", message, remedy
        )

    preference = _preference_of(obj, scope)
    clusters = value_at(spec, "placement.clusters")
    selector = value_at(spec, "placement.clusterSelector")
    intersects = value_at(preference, "spec.intersectWithClusterSelector")
    if preference is None and not clusters and selector is None:
        message = "its placement selects no cluster"
        remedy = "list the clusters under placement.clusters, or select all with placement.clusterSelector: {}"
        yield NOT_PLACED.failed("no-cluster", at / "placement", message, remedy, "warning")
    elif selector and (clusters is not None or preference) and not intersects:
        if preference:
            cause = f"its {PREFERENCE} writes placement.clusters"
            remedy = (
                f"set intersectWithClusterSelector: true in the {PREFERENCE}, and give the FederatedNamespace a "
                "clusterSelector too"
            )
        else:
            cause = "placement.clusters is set"
            remedy = "remove placement.clusters or the selector"
        message = f"KubeFed ignores the clusterSelector, because {cause}"
        yield NOT_PLACED.failed(
            "selector-ignored", at / "placement" / "clusterSelector", message, remedy, "warning"
        )

    yield from _overrides(obj, is_scheduled=preference is not None)


def _overrides(obj: Object, *, is_scheduled: bool) -> Iterator[Finding]:
    """Yields the mistakes in the overrides. If ``is_scheduled``, a preference chooses the clusters, not the
    placement."""
    spec = obj.get("spec") or {}
    listed = set[str]()
    placed = [cluster["name"] for cluster in value_at(spec, "placement.clusters") or []]
    for index, entry in enumerate(spec.get("overrides") or []):
        cluster = entry.get("clusterName", "")
        at = FieldPath(obj, ("spec", "overrides", index))
        steps = entry.get("clusterOverrides") or []
        paths = [step["path"] for step in steps]
        if cluster in listed or len(set(paths)) < len(paths) or set(paths) & set(RESERVED_PATHS):
            message = f"KubeFed rejects the overrides of {cluster}, and then updates the object in no cluster"
            remedy = f"list each cluster once and each of its paths once, and none of {', '.join(RESERVED_PATHS)}"
            yield BAD_OVERRIDE.failed(f"invalid-overrides:{cluster}", at, message, remedy)
        elif steps and placed and cluster not in placed and not is_scheduled:
            message = (
                f"{cluster} has overrides, but placement.clusters has only {', '.join(placed)}"
            )
            remedy = "add the cluster to the placement, or correct its name"
            yield BAD_OVERRIDE.failed(
                f"cluster-not-placed:{cluster}", at, message, remedy, "warning"
            )
        elif spec.get("template"):
            yield from _missing_paths(spec["template"], cluster, steps, at / "clusterOverrides")
        listed.add(cluster)


def _missing_paths(
    template: Object, cluster: str, steps: list[Object], at: FieldPath
) -> Iterator[Finding]:
    """Yields the steps of an override whose path is not in the template.

    KubeFed applies the steps to the template, which has no defaults. Their default operation is ``replace``.
    """
    target = copy.deepcopy({"metadata": {}, **template})
    for index, step in enumerate(steps):
        operation = step.get("op", "replace")
        path = step["path"]
        if path.startswith("/metadata/labels") or operation not in {"add", "replace", "remove"}:
            continue  # KubeFed may have added its own label
        if _try_step(target, PatchOperation(op=operation, path=path, value=step.get("value"))):
            continue

        shown = redact_text(path, "path")
        code = f"missing-path:{cluster}:{shown}"
        location = at / index
        replaces_field = operation == "replace" and not path.rpartition("/")[2].isdigit()
        if not (
            replaces_field
            and _try_step(target, PatchOperation(op="add", path=path, value=step.get("value")))
        ):
            message = (
                f"the override of {cluster} fails, because the template has no place for {shown}"
            )
            yield BAD_OVERRIDE.failed(
                code, location, message, "correct the path, or add its parent to the template"
            )
        elif path != REPLICAS:  # KubeFed's own scheduler writes this one
            message = (
                f"the override of {cluster} replaces {shown}, which the template does not have; JSON Patch makes that "
                "an error, which the patch library of KubeFed 0.10 tolerates"
            )
            yield BAD_OVERRIDE.failed(
                code, location, message, "add op: add to the override", "note"
            )


def _try_step(target: Object, step: PatchOperation) -> bool:
    """Applies a step to ``target``, in place. Returns whether that was possible."""
    try:
        apply_step(target, step)
    except ValueError:
        return False
    return True


@lint_rule(
    BAD_OVERRIDE,
    BAD_DIVISION,
    NO_FAILOVER,
    REJECTED,
    kinds=[(SCHEDULING, PREFERENCE), (TYPES, PREFERENCE)],
)
def preference(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Yields the mistakes of a ReplicaSchedulingPreference."""
    spec = obj["spec"]
    at = FieldPath(obj, ("spec",))
    namespace = obj["metadata"]["namespace"]
    kind = spec["targetKind"]
    if kind not in SCALABLE:
        message = f"KubeFed does not schedule a {kind}"
        remedy = f"write {' or '.join(SCALABLE)}"
        yield REJECTED.failed("wrong-target-kind", at / "targetKind", message, remedy)
        return

    yield from _division(spec, at)

    targets = scope.by_name(TYPES, kind, namespace)
    target = targets.get(name_of(obj))
    if target is None:
        if targets:
            message = f"it applies only to a {kind} of the same name, and there are only {', '.join(sorted(targets))}"
            remedy = f"give it the name of the {kind}"
            location = FieldPath(obj, ("metadata", "name"))
            yield BAD_DIVISION.failed("no-target", location, message, remedy, "warning")
        return

    federated_namespace = scope.by_name(TYPES, "FederatedNamespace", namespace).get(namespace)
    lacking = []
    for placed in (target, federated_namespace):
        if placed and value_at(placed, "spec.placement.clusterSelector") is None:
            lacking.append(placed["kind"])

    if spec.get("intersectWithClusterSelector") and lacking:
        message = (
            f"the {lacking[0]} has no clusterSelector, so the intersection is empty: KubeFed never divides the "
            "replicas, and moves none when a cluster is lost"
        )
        remedy = f"remove intersectWithClusterSelector, or give the {kind} and the FederatedNamespace a clusterSelector"
        location = at / "intersectWithClusterSelector"
        yield NO_FAILOVER.failed("empty-intersection", location, message, remedy)

    yield from _overwritten_replicas(target)


def _overwritten_replicas(target: Object) -> Iterator[Finding]:
    """Reports the overrides of replicas in a federated workload whose replicas the scheduler divides."""
    fixed = []
    for override in value_at(target, "spec.overrides") or []:
        steps = override.get("clusterOverrides") or []
        if any(step["path"] == REPLICAS for step in steps):
            fixed.append(override["clusterName"])

    # On a cluster, the scheduler has written these overrides.
    if fixed and "uid" not in target["metadata"]:
        message = (
            f"once the {PREFERENCE} takes effect, it overwrites the replicas of {', '.join(fixed)}; each apply sets "
            "them back"
        )
        remedy = f"remove the overrides of {REPLICAS}, and express them as weights; a standby has weight 1 against 100"
        location = FieldPath(target, ("spec", "overrides"))
        yield BAD_OVERRIDE.failed("replicas-overwritten", location, message, remedy, "warning")


def _capacity(limits: Object, total: int) -> int:
    """Returns how many replicas a cluster can get. Without a weight, it gets only its minimum."""
    return int(
        limits.get("maxReplicas", total) if limits.get("weight") else limits.get("minReplicas", 0)
    )


def _division(spec: Object, at: FieldPath) -> Iterator[Finding]:
    """Reports limits with which the replicas cannot all be placed, at once or after the loss of the largest
    cluster."""
    clusters = spec.get("clusters") or {}
    total = spec["totalReplicas"]
    at = at / "clusters"
    if not clusters or "*" in clusters or not total:
        return

    minimum = sum(limits.get("minReplicas", 0) for limits in clusters.values())
    capacity = {name: _capacity(limits, total) for name, limits in clusters.items()}
    largest = max(capacity, key=capacity.__getitem__)
    possible = sum(capacity.values())
    unweighted = [name for name, limits in clusters.items() if not limits.get("weight")]
    names = ", ".join(unweighted)
    cause = (
        f"{names} have no weight, and get only minReplicas"
        if unweighted
        else "maxReplicas is too low"
    )
    if minimum > total:
        message = f"minReplicas add up to {minimum}, but totalReplicas is {total}"
        yield BAD_DIVISION.failed(
            "minimum-above-total", at, message, "lower minReplicas, or raise totalReplicas"
        )
    elif possible < total:
        message = f"only {possible} of the {total} replicas are scheduled: {cause}"
        remedy = "give each cluster a weight, and make maxReplicas add up to at least totalReplicas"
        yield BAD_DIVISION.failed("total-not-reached", at, message, remedy)
    elif len(clusters) > 1 and (left := possible - capacity[largest]) < total:
        message = f"if {largest} is lost, the other clusters take only {left} of the {total} replicas: {cause}"
        remedy = "give each cluster a weight, and raise maxReplicas until any cluster can be lost"
        yield NO_FAILOVER.failed("no-room-after-loss", at, message, remedy, "warning")


LINT_RULES = [LintRules.of(__name__)]
_ONLY_IN_MANIFESTS = {(TYPES, "FederatedSecret"), (TYPES, PREFERENCE)}
"""A check does not read secrets, and a cluster has no object in the wrong API group."""
RULES = {
    kind: rule for kind, rule in LINT_RULES[0].objects.items() if kind not in _ONLY_IN_MANIFESTS
}
