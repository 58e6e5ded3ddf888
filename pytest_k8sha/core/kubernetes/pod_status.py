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
from pytest_k8sha.core.kubernetes.timestamps import seconds_of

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

BACK_OFF_RESET = 600.0
"""Seconds without a crash after which the kubelet resets a container's restart backoff."""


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


def restart_count(pod: Mapping[str, Any]) -> int:
    """Returns the total number of restarts of a pod's containers and native sidecars."""
    return sum(status.get("restartCount", 0) for status in long_running_statuses(pod))


def terminations(status: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Returns the ends of a container that the kubelet still reports, the latest first."""
    ends = [value_at(status, f"{field}.terminated") for field in ("state", "lastState")]
    return [end for end in ends if end]


def last_termination(status: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the latest end of a container; empty if it has never ended."""
    return next(iter(terminations(status)), {})


def in_crash_loop(status: Mapping[str, Any]) -> bool:
    """Whether the kubelet is delaying a container's restart. It reports CrashLoopBackOff only at its next pod sync,
    which may come after the delay. Until then the container shows as terminated for the second time in a row."""
    state = status.get("state") or {}
    if (state.get("waiting") or {}).get("reason") == "CrashLoopBackOff":
        return True

    crashes = [
        seconds_of(end["finishedAt"])
        for end in terminations(status)
        if end.get("finishedAt") and _is_crash(end)
    ]
    if len(crashes) < 2:
        return False

    latest, previous = crashes
    return latest - previous < BACK_OFF_RESET


def _is_crash(terminated: Mapping[str, Any]) -> bool:
    """Whether a termination is a crash. An external SIGKILL is not, nor is a node restart (reason Unknown)."""
    reason = terminated.get("reason")
    return reason in {"OOMKilled", "StartError"} or (
        reason == "Error" and terminated.get("exitCode") != 137
    )
