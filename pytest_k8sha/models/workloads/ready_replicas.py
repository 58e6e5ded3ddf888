"""The ready replicas of a Deployment that may just have been created."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import WaitTimeout
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.timestamps import parse_timestamp
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

START = 60.0
"""Seconds after its creation in which a Deployment is still starting."""


def ready_replicas(cluster: ConnectedCluster, deployment: Object) -> int:
    """Returns the number of ready replicas of a Deployment.

    Waits for the pods of a new Deployment, since a run may directly follow an installation.
    Otherwise it sends no request.
    """
    metadata = deployment["metadata"]
    desired = deployment["spec"].get("replicas", 1)
    ready: int = value_at(deployment, "status.readyReplicas") or 0
    age = (clock.wall() - parse_timestamp(metadata["creationTimestamp"])).total_seconds()

    def is_ready() -> bool:
        nonlocal ready
        current = cluster.resource("apps/v1", "Deployment").get(
            name_of(deployment), metadata["namespace"]
        )
        ready = value_at(current, "status.readyReplicas") or 0
        return bool(ready >= desired)

    if ready < desired and age < START:
        with suppress(WaitTimeout):
            eventually(
                is_ready,
                what=f"Deployment {name_of(deployment)} is ready",
                timeout=START - max(age, 0.0),
            )
    return ready
