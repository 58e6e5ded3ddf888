"""The app containers, init containers and native sidecars of a pod, and their volume mounts.

https://kubernetes.io/docs/concepts/workloads/pods/sidecar-containers/
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any


def all_containers(pod_spec: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Returns the init containers, then the app containers. Ephemeral containers are not included."""
    return [*(pod_spec.get("initContainers") or ()), *(pod_spec.get("containers") or ())]


def is_native_sidecar(init_container: Mapping[str, Any]) -> bool:
    """Whether an init container keeps running next to the app containers."""
    return init_container.get("restartPolicy") == "Always"


def native_sidecars(pod_spec: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Returns the init containers that keep running next to the app containers."""
    init_containers = pod_spec.get("initContainers") or ()
    return [container for container in init_containers if is_native_sidecar(container)]


def long_running(pod_spec: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Returns the app containers, then the native sidecars."""
    return [*(pod_spec.get("containers") or ()), *native_sidecars(pod_spec)]


def volume_mounts(containers: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Returns the volume mounts of these containers, in their order."""
    return [mount for container in containers for mount in container.get("volumeMounts") or ()]


def volume_at(container: Mapping[str, Any], path: str) -> str:
    """Returns the name of the volume that holds a path; empty if the container's own file system does."""
    mounts = {mount["mountPath"].rstrip("/"): mount["name"] for mount in volume_mounts([container])}
    parents = [parent for parent in mounts if f"{path}/".startswith(f"{parent}/")]
    # Mounts can be nested, and the innermost holds the path.
    return str(mounts[max(parents, key=len)]) if parents else ""
