"""Deletions that do not finish, and what holds them up."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.conditions import condition, is_ready, true_conditions
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, name_of, namespace_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.diagnosis import api_extensions, conditions
from pytest_k8sha.models.diagnosis.state import IN_PROGRESS, ClusterState, is_namespace
from pytest_k8sha.models.diagnosis.symptom import Symptom, describe_command

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_FINALIZER_REMEDY = (
    "restore the controller that handles the finalizer, or read its log. Only if it is gone for good, "
    "clean up what it managed and then remove the finalizer"
)
_IN_USE_REMEDY = (
    "back up the data first: the deletion cannot be cancelled, and finishes as soon as nothing uses the volume. "
    "To keep the disk, set persistentVolumeReclaimPolicy: Retain on the PersistentVolume. Do not remove the finalizer"
)
_IN_USE = {"kubernetes.io/pvc-protection", "kubernetes.io/pv-protection"}
_MAX_CAUSES = 5


def symptoms(state: ClusterState) -> Iterator[Symptom]:
    """Yields a symptom for each object that is being deleted."""
    deleted = []
    for objects in state.objects.values():
        deleted += [obj for obj in objects if is_being_deleted(obj)]

    by_namespace = grouped((namespace_of(obj), obj) for obj in deleted)
    by_owner = grouped((owner_of(obj).get("uid", ""), obj) for obj in deleted)
    for obj in deleted:
        symptom = _of_object(state, obj)
        if is_namespace(obj):
            yield _of_namespace(state, symptom, by_namespace.get(name_of(obj), []))
        else:
            dependents = by_owner.get(obj["metadata"].get("uid"), [])
            yield replace(symptom, causes=[*symptom.causes, *dependents][:_MAX_CAUSES])


def _of_object(state: ClusterState, obj: Object) -> Symptom:
    # The timestamp of a pod is the end of its grace period.
    since = seconds_or_zero(obj["metadata"]["deletionTimestamp"])
    finalizers = obj["metadata"].get("finalizers") or []
    text = f"it waits for the finalizer {listed(finalizers)}"
    remedy = _FINALIZER_REMEDY
    causes = []

    if _IN_USE.intersection(finalizers):
        remedy = _IN_USE_REMEDY
        causes = state.users_of(obj)
    elif not finalizers:
        text = "it has no finalizer, but still exists"
        remedy = ""

    node = state.find("", "Node", value_at(obj, "spec.nodeName") or "")
    if node and not is_ready(node):
        text = f"its node {name_of(node)} is not ready"
        remedy = "restore the node, or make sure that its machine is off and then delete the Node"
        causes = [node]

    grace = state.infrastructure_grace
    return Symptom(
        obj, "deletion-stuck", text, since=since, grace=grace, remedy=remedy, causes=causes
    )


def _of_namespace(state: ClusterState, symptom: Symptom, contents: list[Object]) -> Symptom:
    namespace = symptom.obj
    discovery = condition(namespace, "NamespaceDeletionDiscoveryFailure")
    services = api_extensions.unavailable(state)
    if services and discovery.get("status") == "True":
        names = listed([name_of(service) for service in services])
        return replace(
            symptom,
            text=f"it stays Terminating, because APIService {names} is unavailable",
            remedy="restore the backend of the APIService, or delete the APIService",
            grace=min(api_extensions.of_service(state, service).grace for service in services),
            causes=services,
        )

    if contents:
        # The namespace waits for as long as a pod may take to stop.
        first = min(seconds_or_zero(obj["metadata"]["deletionTimestamp"]) for obj in contents)
        return replace(
            symptom,
            text=f"it still contains {listed([ObjectRef.of(obj) for obj in contents])}",
            since=max(symptom.since, first),
            causes=contents[:_MAX_CAUSES],
        )

    reported = true_conditions(namespace)
    if reported:
        remedy = f"{describe_command(namespace)} names what remains; {_FINALIZER_REMEDY}"
        return replace(symptom, text="; ".join(map(conditions.describe, reported)), remedy=remedy)

    finalizers = [
        *(value_at(namespace, "spec.finalizers") or ()),
        *namespace["metadata"].get("finalizers", ()),
    ]
    if "kubernetes" in finalizers:  # the namespace controller may have a long queue
        return replace(symptom, text="it stays Terminating", grace=IN_PROGRESS)
    return replace(
        symptom, text=f"it waits for the finalizer {listed(finalizers)}", remedy=_FINALIZER_REMEDY
    )
