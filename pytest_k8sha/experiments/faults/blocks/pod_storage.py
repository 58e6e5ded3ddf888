"""Destroys the volumes that live only as long as their pod. A stopped pod would come back with them, a lost one
does not."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import ApiError, UsageError
from pytest_k8sha.core.kubernetes.owners import controller, is_mirror_pod

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object


def has_ephemeral_volume(pod: Object) -> bool:
    volumes = pod["spec"].get("volumes") or ()
    return any("emptyDir" in volume or "ephemeral" in volume for volume in volumes)


def is_replaceable(pod: Object) -> bool:
    """Whether a controller creates a new pod after this one is deleted."""
    return bool(controller(pod)) and not is_mirror_pod(pod)


def require_replaceable(pod: Object) -> None:
    """Raises `UsageError` for a pod that must be deleted to lose its volumes, and would then stay away."""
    if has_ephemeral_volume(pod) and not is_replaceable(pod):
        raise UsageError(
            "a lost pod loses its emptyDir, but no controller would replace this pod",
            value=pod["metadata"]["name"],
            remedy="run it in a Deployment or a StatefulSet",
        )


def discard(cluster: ConnectedCluster, pod: Object) -> None:
    """Deletes a pod whose containers have stopped, so that its controller replaces it."""
    meta = pod["metadata"]
    with ApiError.suppress(404, 409):  # it has been replaced already
        cluster.resource("v1", "Pod").delete(
            meta["name"], meta["namespace"], uid=meta["uid"], grace=0
        )
