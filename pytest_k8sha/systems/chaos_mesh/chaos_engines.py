"""Registers Chaos Mesh as the engine for its API group."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.faults.chaos.engine import ManifestEngine
from pytest_k8sha.systems.chaos_mesh.embedded_experiments import GROUP

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.faults.chaos.engine import ChaosEngine


def _create(cluster: Cluster) -> ChaosEngine:
    from pytest_k8sha.systems.chaos_mesh.engine import ChaosMesh

    return ChaosMesh(cluster)


CHAOS_ENGINES = [ManifestEngine(GROUP, _create)]
