"""The state of a pod and of its containers.

Source: https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/. The reasons are among
the errors in pkg/kubelet/images, pkg/kubelet/kuberuntime and k8s.io/cri-api/pkg/errors.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.containers import native_sidecars
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, value_at

SIGNATURE_ERROR = "SignatureValidationFailed"
"""The reason of a container whose image the signature policy of the node rejects."""

PULL_ERRORS = frozenset(
    {
        "ErrImagePull",
        "ImagePullBackOff",
        "RegistryUnavailable",
        "ImageInspectError",
        SIGNATURE_ERROR,
    }
)
"""The reasons of a container that waits for an image which a later attempt may get."""

PERMANENT_IMAGE_ERRORS = frozenset({"ErrImageNeverPull", "InvalidImageName"})
"""The reasons of a container that waits for an image which the kubelet does not try to pull."""

IMAGE_ERRORS = PULL_ERRORS | PERMANENT_IMAGE_ERRORS

CANNOT_START = IMAGE_ERRORS | {
    "CreateContainerConfigError",
    "CreateContainerError",
    "PreCreateHookError",
}
"""The reasons of a waiting container that the kubelet cannot create."""


def is_serving(pod: Mapping[str, Any]) -> bool:
    """Whether a pod is ready and not being deleted."""
    return is_ready(pod) and not is_being_deleted(pod)


def is_terminated(pod: Mapping[str, Any]) -> bool:
    """Whether a pod is in a terminal phase."""
    return (pod.get("status") or {}).get("phase") in {"Succeeded", "Failed"}


def container_statuses(pod: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Returns the statuses of a pod's containers, without those of its init and ephemeral containers."""
    return (pod.get("status") or {}).get("containerStatuses") or []


def all_container_statuses(pod: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Returns the statuses of a pod's init containers, and then those of its containers."""
    init_statuses = (pod.get("status") or {}).get("initContainerStatuses") or []
    return [*init_statuses, *container_statuses(pod)]


def long_running_statuses(pod: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Returns the statuses of a pod's containers and native sidecars."""
    sidecars = {container["name"] for container in native_sidecars(pod.get("spec") or {})}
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
