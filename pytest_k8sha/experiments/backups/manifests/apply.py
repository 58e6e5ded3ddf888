"""Creates the objects of a backup, with server-side apply in dependency order."""

from __future__ import annotations

import copy
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import groupby
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube import normalize
from pytest_k8sha.clusters.kube.manifests import ORDER
from pytest_k8sha.core.errors import (
    ApiError,
    K8shaError,
    NotEvaluated,
    WaitTimeout,
)
from pytest_k8sha.core.kubernetes.conditions import conditions_of
from pytest_k8sha.core.kubernetes.objects import is_kubernetes_group, value_at
from pytest_k8sha.core.text import listed
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups.manifests import tokens
from pytest_k8sha.experiments.backups.manifests.backup import AT_ONCE

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object


FIELD_MANAGER = "pytest-k8sha-restore"
_LAST = ("apiregistration.k8s.io", "admissionregistration.k8s.io")
"""API groups whose objects serve or admit other objects. They are restored last: a new cluster has no pod that serves a
webhook yet, and a policy may be newer than the objects that it would reject."""
_ESTABLISHED_TIMEOUT = 60.0
_RETRY_TIMEOUT = 15.0
UNKNOWN_FIELD = "failed to create typed patch object"
"""The message of server-side apply for an unknown field (``structured-merge-diff``). It comes with status 500."""

_SERVER_FIELDS = {*normalize.METADATA} - {
    "generateName",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
}
"""The ``metadata`` fields that are removed before an object is applied."""


class RestoreFailed(K8shaError, AssertionError):
    """A restore did not bring the application back."""


@dataclass
class Applied:
    """The number of applied objects, and the objects that were not applied.

    ``refused`` holds the server's message for each rejected object. ``unanswered`` holds the reason for each unknown
    result: the server was busy, the connection failed, or a dependency got no response.
    """

    count: int = 0
    refused: dict[Key, str] = field(default_factory=dict)
    unanswered: dict[Key, str] = field(default_factory=dict)

    def put(self, key: Key, error: K8shaError | None) -> None:
        """Records the result for one object. ``error`` is None if it was applied."""
        if error is None:
            self.count += 1
        elif self._is_refusal(error):
            self.refused[key] = str(error)
        else:
            self.unanswered[key] = str(error)

    def _is_refusal(self, error: K8shaError) -> bool:
        """Whether an error shows that the cluster does not accept the object."""
        last = error.__cause__ if isinstance(error, WaitTimeout) else error
        status = last.status if isinstance(last, ApiError) else 0
        if isinstance(last, NotEvaluated) or status == 404:
            # An unanswered request may explain the missing kind or namespace.
            return not self.unanswered

        # Invalid credentials (401) and throttling (429) say nothing about the object.
        is_client_error = 400 <= status < 500 and status not in {401, 429}
        return is_client_error or UNKNOWN_FIELD in str(last)


def apply_all(cluster: ConnectedCluster, objects: Mapping[Key, Object]) -> None:
    """Like `apply_in_order`, but raises `RestoreFailed` unless the cluster accepts each object."""
    result = apply_in_order(cluster, objects)
    problems = result.refused | result.unanswered
    if problems:
        reasons = [f"{key}: {reason}" for key, reason in problems.items()]
        raise RestoreFailed(f"cluster {cluster.name} did not accept {listed(reasons)}")


def apply_in_order(cluster: ConnectedCluster, objects: Mapping[Key, Object]) -> Applied:
    """Applies the objects of one rank in parallel. The next rank waits until they can be used."""
    result = Applied()
    with ThreadPoolExecutor(AT_ONCE) as pool:
        for _, group in groupby(in_order(objects), key=lambda item: _rank(item[0])):
            batch = list(group)
            for key, error in pool.map(lambda item: _apply(cluster, *item), batch):
                result.put(key, error)

            failed = {*result.refused, *result.unanswered}
            applied = {key: obj for key, obj in batch if key not in failed}
            first_key, _ = batch[0]
            if first_key.kind == "CustomResourceDefinition":
                _await_kinds(cluster, applied, result)
            elif first_key.qualified == "Namespace":
                # Until the namespace has a ServiceAccount, pods are rejected as forbidden, which is not retried.
                with suppress(K8shaError):
                    list(pool.map(lambda key: cluster.await_namespace(key.name), applied))
    return result


def is_restorable(obj: Object) -> bool:
    """Whether no rule excludes an object from restores."""
    return not normalize.skipped(obj) or tokens.is_requested(obj)


def in_order(objects: Mapping[Key, Object]) -> list[tuple[Key, Object]]:
    """Sorts dependencies first, and admission objects last."""
    return sorted(objects.items(), key=lambda item: (_rank(item[0]), item[0]))


def _rank(key: Key) -> int:
    """Returns the step in which an object is restored: first the kinds of `ORDER`, then all others, then `_LAST`."""
    if key.group in _LAST:
        return len(ORDER) + 1 + _LAST.index(key.group)

    # Admission rejects a pod whose RuntimeClass does not exist yet.
    if key.qualified == "RuntimeClass.node.k8s.io":
        return ORDER.index("PriorityClass")

    # A custom kind may have the name of a built-in one, as the Service of Knative does.
    is_custom = not is_kubernetes_group(key.group)
    if key.kind in ORDER and not is_custom:
        return ORDER.index(key.kind)
    return len(ORDER)


def clean(obj: Mapping[str, Any]) -> Object:
    """Returns the object in a form that can be applied to another cluster."""
    cleaned: Object = copy.deepcopy({key: value for key, value in obj.items() if key != "status"})
    meta = cleaned["metadata"]
    for key in _SERVER_FIELDS:
        meta.pop(key, None)

    kind = normalize.built_in(cleaned)
    if kind in {"PersistentVolume", "PersistentVolumeClaim"}:
        # With the annotations of its old binding, a claim becomes Lost or waits for a node of the old cluster.
        for key in normalize.ANNOTATIONS[kind]:
            (meta.get("annotations") or {}).pop(key, None)
    elif kind == "ServiceAccount" and cleaned.get("secrets"):
        cleaned["secrets"] = normalize.normal(obj).get("secrets", [])

    spec = cleaned.get("spec")
    if not isinstance(spec, dict):
        return cleaned

    # The target cluster assigns these fields itself, and the values of the source would be wrong there.
    match kind:
        case "Service":
            # "None" is not an assigned address: it declares a headless Service.
            if spec.get("clusterIP") != "None":
                spec.pop("clusterIP", None)
                spec.pop("clusterIPs", None)
        case "Pod":
            spec.pop("nodeName", None)
            spec.pop("priority", None)
        case "PersistentVolume" if not _is_retained(obj):
            for key in ("uid", "resourceVersion"):
                (spec.get("claimRef") or {}).pop(key, None)
        case "Job" if not spec.get("manualSelector"):
            # The generated selector and labels hold the uid of the old Job.
            spec.pop("selector", None)
            labels = ((spec.get("template") or {}).get("metadata") or {}).get("labels") or {}
            for key in [key for key in labels if "controller-uid" in key]:
                del labels[key]
        case "Namespace":
            spec.pop("finalizers", None)
    return cleaned


def _is_retained(volume: Mapping[str, Any]) -> bool:
    """Whether a volume keeps the data of a deleted claim. Without that claim's uid, a new claim could get the data."""
    policy = value_at(volume, "spec.persistentVolumeReclaimPolicy")
    return bool(policy == "Retain" and value_at(volume, "status.phase") == "Released")


def _apply(cluster: ConnectedCluster, key: Key, obj: Object) -> tuple[Key, K8shaError | None]:
    """Applies one object. Returns the error if that fails."""
    query = {"fieldManager": FIELD_MANAGER, "force": "true", "fieldValidation": "Strict"}
    try:
        path = cluster.client.discovery.find(obj["apiVersion"], key.kind).path(
            key.namespace, key.name
        )
        send = partial(
            cluster.client.request,
            "PATCH",
            path,
            query=query,
            content_type="application/apply-patch+yaml",
        )
        goal = f"{key} is applied"
        eventually(
            lambda: send(body=clean(obj)), what=goal, timeout=_RETRY_TIMEOUT, accept=lambda _: True
        )
    except K8shaError as error:
        return key, error
    return key, None


def _await_kinds(cluster: ConnectedCluster, applied: Mapping[Key, Object], result: Applied) -> None:
    """Waits until the new kinds are served. A kind that never will be, for example because of a name conflict, counts
    as refused. One without a status counts as unanswered. The restore continues in both cases."""
    definitions = cluster.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition")

    def settled(name: str) -> dict[str, Object]:
        """Returns the conditions of a definition by type, once it is established or its names are refused."""
        conditions = {c["type"]: c for c in conditions_of(definitions.get(name))}
        statuses = {kind: condition["status"] for kind, condition in conditions.items()}
        if statuses.get("Established") == "True" or statuses.get("NamesAccepted") == "False":
            return conditions
        return {}

    served = []
    for key, obj in applied.items():
        try:
            goal = f"{key} is established"
            conditions = eventually(
                partial(settled, key.name), what=goal, timeout=_ESTABLISHED_TIMEOUT
            )
            if conditions["Established"]["status"] == "True":
                served.append(obj)
                continue

            result.refused[key] = (
                f"its kind is not served: {conditions['NamesAccepted'].get('message')}"
            )
        except K8shaError as error:
            result.unanswered[key] = f"its kind is not served yet: {error}"
        result.count -= 1  # it was counted when the API server stored it

    cluster.await_kinds(served, timeout=_ESTABLISHED_TIMEOUT)
