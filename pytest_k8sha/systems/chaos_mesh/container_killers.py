"""Registers Chaos Mesh for killing containers on clusters whose provider cannot."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.faults.chaos.engines.pods import ContainerKiller
from pytest_k8sha.systems.chaos_mesh.install import is_installed

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.clusters.kube.resources import Object


def _kill(cluster: Cluster, pod: Object, container: str) -> None:
    from pytest_k8sha.systems.chaos_mesh.single_fault import SingleFault

    fault = SingleFault(cluster, pod, "PodChaos", {"action": "container-kill", "containerNames": [container]})
    try:
        fault.inject()
    finally:
        fault.recover()


CONTAINER_KILLERS = [ContainerKiller("Chaos Mesh", is_installed, _kill)]
