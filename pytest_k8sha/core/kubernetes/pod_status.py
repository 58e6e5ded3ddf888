"""The state of a pod and of its containers."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, value_at


def is_serving(pod: Mapping[str, Any]) -> bool:
    """Whether a pod is ready and not being deleted."""
    return is_ready(pod) and not is_being_deleted(pod)


def is_terminated(pod: Mapping[str, Any]) -> bool:
    """Whether a pod is in a terminal phase."""
    return (pod.get("status") or {}).get("phase") in {"Succeeded", "Failed"}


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
