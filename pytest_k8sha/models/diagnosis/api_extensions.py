"""Aggregated APIs and conversion webhooks that do not answer."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.commands import command
from pytest_k8sha.core.kubernetes.conditions import condition, is_condition_false
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.diagnosis import conditions
from pytest_k8sha.models.diagnosis.state import PROVEN, ClusterState, last_write
from pytest_k8sha.models.diagnosis.symptom import Symptom

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object


def symptoms(state: ClusterState) -> Iterator[Symptom]:
    terminating = [name_of(obj) for obj in state.of_kind("", "Namespace") if is_being_deleted(obj)]
    for api_service in unavailable(state):
        symptom = of_service(state, api_service)
        if terminating:
            names = listed([f"namespace {name}" for name in terminating])
            symptom = replace(symptom, text=f"{symptom.text}; still Terminating: {names}")
        yield symptom

    for resource, error in state.errors.items():
        definition = state.find("apiextensions.k8s.io", "CustomResourceDefinition", resource) or {}
        for backend in value_at(definition, "spec.references") or ():
            symptom = Symptom(
                definition,
                conditions.CODE,
                f"its objects need a conversion webhook, and cannot be listed ({error})",
                since=last_write(definition),
                grace=state.grace,
                remedy="restore the conversion webhook. Do not delete the definition: that deletes its objects",
            )
            yield _with_backend(state, symptom, backend)


def unavailable(state: ClusterState) -> list[Object]:
    """Returns the APIServices that the API server cannot reach."""
    services = state.of_kind("apiregistration.k8s.io", "APIService")
    return [obj for obj in services if is_condition_false(obj, "Available")]


def of_service(state: ClusterState, api_service: Object) -> Symptom:
    """Returns the symptom of an unavailable APIService."""
    available = condition(api_service, "Available")
    delete = command("kubectl delete apiservice {}", name_of(api_service))
    symptom = Symptom(
        api_service,
        "api-unavailable",
        # The message consists of names and addresses, which redaction would remove.
        conditions.describe({**available, "message": ""}),
        since=seconds_or_zero(available.get("lastTransitionTime")),
        grace=state.grace,
        remedy=f"restore its backend, or delete it if its add-on was removed: `{delete}`",
    )
    backend = value_at(api_service, "spec.service")
    return _with_backend(state, symptom, backend) if backend else symptom


def _with_backend(state: ClusterState, symptom: Symptom, backend: Object) -> Symptom:
    """Follows the reference to a Service, and from there to its pods."""
    name = backend["name"]
    namespace = backend["namespace"]
    selector = value_at(state.find("", "Service", name, namespace), "spec.selector")
    neighbours = state.pods_by_namespace.get(namespace, ())
    pods = [pod for pod in neighbours if covers(selector, labels_of(pod))]

    if state.is_missing("", "Service", name, namespace):
        cause = "does not exist"
    elif selector and not pods:
        cause = "selects no pods"
    else:
        return replace(symptom, causes=pods)

    text = f"its Service {namespace}/{name} {cause} ({symptom.text})"
    return replace(symptom, text=text, grace=PROVEN)
