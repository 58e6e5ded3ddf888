"""Accessors for the fields that Kubernetes objects share: metadata, owners, conditions and the state of a pod."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

Object = dict[str, Any]
"""An object of the Kubernetes API, as parsed from its JSON."""


def controller(obj: Mapping[str, Any]) -> Mapping[str, Any]:
    """Returns the owner reference of an object's controller (there is at most one); empty if it has none."""
    owners: list[Mapping[str, Any]] = obj["metadata"].get("ownerReferences") or []
    for owner in owners:
        if owner.get("controller"):
            return owner
    return {}


def owner_of(obj: Mapping[str, Any]) -> Mapping[str, Any]:
    """Returns the reference to the controller, or else to the first owner: some operators omit ``controller``."""
    return controller(obj) or next(iter(obj["metadata"].get("ownerReferences") or []), {})


def group_of(obj: Mapping[str, Any]) -> str:
    """Returns the API group of an object or of an owner reference."""
    return str(obj.get("apiVersion", "")).rpartition("/")[0]


def name_of(obj: Mapping[str, Any]) -> str:
    """Returns ``metadata.name``."""
    return str(obj["metadata"]["name"])


def labels_of(obj: Mapping[str, Any]) -> dict[str, str]:
    """Returns the labels; empty if there are none."""
    return (obj.get("metadata") or {}).get("labels") or {}


def annotations_of(obj: Mapping[str, Any]) -> dict[str, str]:
    """Returns the annotations; empty if there are none."""
    return (obj.get("metadata") or {}).get("annotations") or {}


def value_at(obj: Any, path: str) -> Any:
    """Returns the value at a path such as ``spec.replicas``; None if the object does not have it."""
    for key in path.split("."):
        obj = obj.get(key) if isinstance(obj, dict) else None
    return obj


def condition(obj: Mapping[str, Any], name: str) -> Mapping[str, Any]:
    """Returns the condition of this type, ignoring case; empty if the object does not have it."""
    conditions = (obj.get("status") or {}).get("conditions") or []
    return next((c for c in conditions if str(c.get("type", "")).lower() == name.lower()), {})


def is_ready(pod: Mapping[str, Any]) -> bool:
    """Whether the Ready condition of a pod or a node is True. A terminating pod can still be ready."""
    return condition(pod, "Ready").get("status") == "True"


def is_serving(pod: Mapping[str, Any]) -> bool:
    """Whether a pod is ready and not being deleted."""
    return is_ready(pod) and not is_being_deleted(pod)


def is_terminated(pod: Mapping[str, Any]) -> bool:
    """Whether a pod is in a terminal phase."""
    return (pod.get("status") or {}).get("phase") in {"Succeeded", "Failed"}


def is_being_deleted(obj: Mapping[str, Any]) -> bool:
    """Returns whether the object has a deletion timestamp."""
    return bool(obj["metadata"].get("deletionTimestamp"))


def container_statuses(pod: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Returns the statuses of a pod's containers, without those of its init and ephemeral containers."""
    return (pod.get("status") or {}).get("containerStatuses") or []


def long_running_statuses(pod: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Returns the statuses of a pod's containers and native sidecars."""
    init_containers = value_at(pod, "spec.initContainers") or []
    sidecars = {c["name"] for c in init_containers if c.get("restartPolicy") == "Always"}
    init_statuses = value_at(pod, "status.initContainerStatuses") or []
    return [*container_statuses(pod), *(s for s in init_statuses if s["name"] in sidecars)]


def container_states(pod: Mapping[str, Any], state: str) -> list[dict[str, Any]]:
    """Returns the details of each container in one state: ``waiting``, ``running`` or ``terminated``."""
    states = (status.get("state") or {} for status in container_statuses(pod))
    return [current[state] or {} for current in states if state in current]


def has_started(pod: Mapping[str, Any]) -> bool:
    """Whether a container of the pod is running or has terminated."""
    return bool(container_states(pod, "running") or container_states(pod, "terminated"))


def waiting_reason(pod: Mapping[str, Any]) -> str:
    """Returns the reason and message of the first container that waits for a known reason; empty if none does."""
    waiting = next((state for state in container_states(pod, "waiting") if state.get("reason")), {})
    return ": ".join(filter(None, [waiting.get("reason"), waiting.get("message")]))


def restart_count(pod: Mapping[str, Any]) -> int:
    """Returns the total number of restarts of a pod's containers and native sidecars."""
    return sum(status.get("restartCount", 0) for status in long_running_statuses(pod))
