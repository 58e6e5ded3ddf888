"""Registers Chaos Mesh for its own manifests, and for the faults that a cluster's provider cannot inject."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pytest_k8sha.experiments.faults.chaos_mesh.duration import fault_duration
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import API_VERSION, GROUP
from pytest_k8sha.experiments.faults.chaos_mesh.install import is_installed
from pytest_k8sha.experiments.faults.chaos_mesh.manifest import MeshObject
from pytest_k8sha.experiments.faults.chaos_mesh.namespaces import map_namespaces
from pytest_k8sha.extension import ContainerKiller, ManifestEngine, ManifestFormat, PartitionBackend

if TYPE_CHECKING:
    from pytest_k8sha.experiments.faults.engine import Partitioner
    from pytest_k8sha.extension import ChaosEngine, ConnectedCluster, Object


def _create(cluster: ConnectedCluster) -> ChaosEngine:
    from pytest_k8sha.experiments.faults.chaos_mesh.engine import ChaosMesh

    return ChaosMesh(cluster)


def _partitioner(cluster: ConnectedCluster) -> Partitioner | None:
    from pytest_k8sha.experiments.faults.chaos_mesh.partitioner import MeshPartitioner

    if not is_installed(cluster):
        return None
    return MeshPartitioner(cluster)


def _kill(cluster: ConnectedCluster, pod: Object, container: str) -> None:
    from pytest_k8sha.experiments.faults.chaos_mesh.pod_fault import PodFault

    fault = PodFault(
        cluster, pod, "PodChaos", {"action": "container-kill", "containerNames": [container]}
    )
    try:
        fault.inject()
    finally:
        fault.recover()


def _install(*arguments: Any) -> None:
    # Helm's code is slow to import, and few runs install the chart.
    from pytest_k8sha.systems.chaos_mesh.chart import ensure_installed

    ensure_installed(*arguments)


CHAOS_ENGINES = [
    ManifestEngine(
        GROUP,
        _create,
        manifest_format=ManifestFormat(
            "Chaos Mesh",
            API_VERSION,
            validate=lambda spec: MeshObject.of(spec).bounded(),
            duration=fault_duration,
            map_namespaces=map_namespaces,
        ),
        partition_backend=PartitionBackend("Chaos Mesh", _partitioner),
        container_killer=ContainerKiller("Chaos Mesh", is_installed, _kill),
        _installer=_install,
    )
]
