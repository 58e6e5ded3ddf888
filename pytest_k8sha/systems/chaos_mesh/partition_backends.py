"""Registers Chaos Mesh for partitions of pods on clusters whose provider has none."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.faults.chaos.engines.partition import PartitionBackend
from pytest_k8sha.systems.chaos_mesh.install import is_installed

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.faults.chaos.engines.partition import Partitioner


def _create(cluster: Cluster) -> Partitioner | None:
    from pytest_k8sha.systems.chaos_mesh.partitioner import MeshPartitioner

    return MeshPartitioner(cluster) if is_installed(cluster) else None


PARTITION_BACKENDS = [PartitionBackend("Chaos Mesh", _create)]
