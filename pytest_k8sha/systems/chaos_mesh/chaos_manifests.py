"""Lets experiment files contain Chaos Mesh manifests."""

from __future__ import annotations

from pytest_k8sha.faults.chaos.spec import ManifestFormat
from pytest_k8sha.systems.chaos_mesh.duration import fault_duration
from pytest_k8sha.systems.chaos_mesh.embedded_experiments import API_VERSION
from pytest_k8sha.systems.chaos_mesh.manifest import MeshObject

CHAOS_MANIFESTS = [
    ManifestFormat(
        "Chaos Mesh", API_VERSION, validate=lambda spec: MeshObject.of(spec).bounded(), duration=fault_duration
    )
]
