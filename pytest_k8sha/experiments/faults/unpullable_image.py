"""Makes a rollout fail with an init container whose image no node can pull, and removes that container."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.models.workloads.model import Workload

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

UNPULLABLE_IMAGE = "registry.invalid/k8sha/nobody-has-it:1"
"""An image that no node can pull: names under ``invalid`` never resolve (RFC 6761)."""
INIT_CONTAINER = "k8sha-nobody-has-it"
"""The name of the init container that uses this image."""

STRATEGIC = "application/strategic-merge-patch+json"


def unpullable_patch(workload: Workload) -> dict[str, Any]:
    """Returns the patch that adds `INIT_CONTAINER` as the first init container, since another one might never exit. It
    copies the first container's security context and resources, which policies and quotas already admit."""
    first = workload.containers[0]
    inherited = {key: first[key] for key in ("securityContext", "resources") if key in first}
    # Without $setElementOrder, the added init container would come last.
    order = [{"name": name} for name in (INIT_CONTAINER, *_init_container_names(workload))]
    pod: dict[str, Any] = {
        "$setElementOrder/initContainers": order,
        "initContainers": [{"name": INIT_CONTAINER, "image": UNPULLABLE_IMAGE, **inherited}],
    }
    return {"spec": {"template": {"spec": pod}}}


def _init_container_names(workload: Workload) -> list[str]:
    return [container["name"] for container in workload.pod.get("initContainers") or []]


def remove_init_container(cluster: ConnectedCluster, undo_entry: Mapping[str, Any]) -> None:
    """Removes `INIT_CONTAINER` from a Deployment, and keeps every other change. Idempotent."""
    deployments = cluster.resource("apps/v1", "Deployment")
    deployment = deployments.find(undo_entry["name"], undo_entry["namespace"])
    # On some API servers, a patch that deletes an init container creates the list if it is missing.
    if deployment and INIT_CONTAINER in _init_container_names(Workload(deployment)):
        pod = {"initContainers": [{"name": INIT_CONTAINER, "$patch": "delete"}]}
        change = {"spec": {"template": {"spec": pod}}}
        deployments.patch(
            undo_entry["name"], change, undo_entry["namespace"], content_type=STRATEGIC
        )
