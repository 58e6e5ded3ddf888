"""Failed conditions and phases of any kind, and changes that no controller has observed."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.listing.summaries import ERRORS, PARTS, PHASES
from pytest_k8sha.core.kubernetes.conditions import is_condition_outdated, is_ready
from pytest_k8sha.core.kubernetes.objects import group_of, namespace_of, value_at
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.models.diagnosis import fields, polarity
from pytest_k8sha.models.diagnosis.state import (
    IN_PROGRESS,
    PROVEN,
    ClusterState,
    created,
    is_run,
    last_write,
)
from pytest_k8sha.models.diagnosis.symptom import Symptom, identifier, quote

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

CODE = "failed-status"
"""It names no condition, because a controller that retries moves from one to another."""

_OWN_RULES = {
    ("", "Namespace"),
    ("", "Node"),
    ("", "Pod"),
    ("apiregistration.k8s.io", "APIService"),
    ("autoscaling", "HorizontalPodAutoscaler"),
    ("policy", "PodDisruptionBudget"),
}
_FAILED_PHASES = frozenset(
    {"degraded", "error", "failed", "faulted", "invalid", "lost", "notready", "red", "unavailable", "unhealthy"}
)  # fmt: skip


def symptoms(state: ClusterState) -> Iterator[Symptom]:
    """Yields the symptoms of all kinds that have no rules of their own."""
    for kind, objects in state.objects.items():
        if kind in _OWN_RULES:
            continue

        for obj in objects:
            for symptom in of_object(state, obj):
                if not is_run(obj) and not _has_ready_owner(state, obj):
                    yield _with_references(state, symptom)


def of_object(state: ClusterState, obj: Object) -> list[Symptom]:
    """Returns what the status of one object reports."""
    status = obj.get("status")
    if not status:
        return []

    reported = list(_of_conditions(state, obj, status.get("conditions") or ()))
    for key in PARTS:
        for part in status.get(key) or ():
            # A controller that is no longer responsible may leave its part behind.
            current = [c for c in part["conditions"] if not _is_stale(obj, c)]
            noun = "router" if key == "ingress" else key.removesuffix("s")
            reported += _of_conditions(state, obj, current, f"{noun} {part['name']}: ")

    # A condition says when it began, and a phase does not.
    if reported:
        return reported

    reported = list(_of_phase(state, obj)) or list(_of_fields(state, obj))
    return [*reported, *_unobserved_change(state, obj)]


def describe(condition: polarity.Condition) -> str:
    """Returns a text such as ``Ready=False: Expired: the certificate has expired``."""
    status = identifier(condition.get("status", "True"))
    return quote(condition, f"{identifier(condition['type'])}={status}")


def _of_conditions(
    state: ClusterState, obj: Object, conditions: Sequence[polarity.Condition], prefix: str = ""
) -> Iterator[Symptom]:
    """``prefix`` names the part of the status that has the conditions, if any."""
    failed = polarity.failed_in_part(conditions) if prefix else polarity.failed(conditions)
    for condition in failed:
        since = seconds_or_zero(condition.get("lastTransitionTime")) or last_write(obj)
        is_unfinished = polarity.is_in_progress(condition, conditions)

        # On a copy no operator runs, and a pod that was starting never gets ready.
        if state.began_on_copy(since) and (is_unfinished or group_of(obj) == "apps"):
            continue

        grace = state.grace
        if _is_stale(obj, condition):  # the latest change may have corrected it
            since = max(since, last_write(obj))
            grace = IN_PROGRESS
        elif is_unfinished:
            grace = IN_PROGRESS
        elif condition["type"] == "Stalled":  # the controller has given up
            grace = PROVEN
        elif state.age(obj, created(obj)) < IN_PROGRESS:
            if not polarity.names_failure(condition.get("reason")):
                grace = state.infrastructure_grace

        code = "pods-not-created" if condition["type"] == "ReplicaFailure" else CODE
        yield Symptom(obj, code, prefix + describe(condition), since=since, grace=grace)


def _is_stale(obj: Object, condition: polarity.Condition) -> bool:
    """Whether a condition, or else the whole status, describes an earlier spec."""
    source = condition if "observedGeneration" in condition else obj["status"]
    return is_condition_outdated(obj, source)


def _of_phase(state: ClusterState, obj: Object) -> Iterator[Symptom]:
    status = obj["status"]
    for key in PHASES:
        phase = status.get(key)
        if not isinstance(phase, str) or not phase.isalpha():
            continue

        if phase.lower() in _FAILED_PHASES or polarity.names_failure(phase):
            grace = state.grace
        elif phase == "Pending" and group_of(obj):  # claims have their own rule
            grace = IN_PROGRESS
        else:
            continue

        word = phase if phase in _FAILED_PHASES else identifier(phase)
        text = quote(status, f"its {key} is {word}")
        yield Symptom(obj, CODE, text, since=last_write(obj), grace=grace)

    for key in ERRORS:
        if status.get(key):
            text = quote(status[key], f"status.{key} is set")
            yield Symptom(obj, CODE, text, since=last_write(obj), grace=state.infrastructure_grace)


def _of_fields(state: ClusterState, obj: Object) -> Iterator[Symptom]:
    for meaning, text in fields.failures(obj):
        if meaning is fields.Meaning.FAILED:
            yield Symptom(obj, CODE, text, since=last_write(obj), grace=state.grace)
        else:
            # It may have been ready until the last write of its status.
            since = max(last_write(obj), last_write(obj, "status"))
            yield Symptom(obj, CODE, text, since=since, grace=IN_PROGRESS)


def _unobserved_change(state: ClusterState, obj: Object) -> Iterator[Symptom]:
    if not _is_stale(obj, {}):
        return

    # Without the status subresource, each write of the status raises the generation.
    managers = obj["metadata"].get("managedFields") or ()
    if not any(entry.get("subresource") == "status" for entry in managers):
        return

    changed = last_write(obj)
    if changed >= last_write(obj, "status") and not state.began_on_copy(changed):
        text = "its controller has not observed the latest change (status.observedGeneration)"
        remedy = (
            "check that its controller runs and watches this object, and read the controller's log"
        )
        yield Symptom(obj, CODE, text, since=changed, grace=IN_PROGRESS, remedy=remedy)


def _has_ready_owner(state: ClusterState, obj: Object) -> bool:
    """Whether an operator does not need one of its own resources, such as an old revision or an idle part."""
    if not controller(obj) or "." not in group_of(obj):
        return False

    # An operator need not watch what it creates for another, such as a certificate.
    domain = group_of(obj).split(".")[-2:]
    owners = (owner for owner in state.owners(obj) if group_of(owner).split(".")[-2:] == domain)
    return any(map(is_ready, owners))


def _with_references(state: ClusterState, symptom: Symptom) -> Symptom:
    """Adds the objects that the spec refers to as possible causes, and names one that is missing."""
    obj = symptom.obj
    causes = []
    for reference in value_at(obj, "spec.references") or ():
        kind = reference.get("kind", "")
        name = reference.get("name")
        namespace = reference.get("namespace", namespace_of(obj))
        groups = [group for group, other in state.objects if other == kind]
        if group_of(obj) in groups:
            groups = [group_of(obj)]
        if not name or len(groups) != 1:
            continue

        target = state.find(groups[0], kind, name, namespace)
        if target:
            causes.append(target)
        elif state.is_missing(groups[0], kind, name, namespace):
            text = f"{symptom.text}; it refers to {kind} {name}, which does not exist"
            # A controller that is still at work may be about to create it.
            grace = PROVEN if symptom.grace < IN_PROGRESS else symptom.grace
            return replace(symptom, text=text, grace=grace)

    if obj["kind"] == "PersistentVolumeClaim":
        causes += state.users_of(obj)
    return replace(symptom, causes=causes)
