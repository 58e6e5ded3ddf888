"""Lets the linter check a ScaledObject as the autoscaler that KEDA generates from it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.lint.for_systems.custom_resources import ManifestAutoscaler

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object


def _scalers(obj: Object) -> list[Object]:
    """Returns the autoscaler that KEDA creates for a ScaledObject. KEDA itself handles scaling to 0."""
    spec = obj.get("spec")
    reference = spec.get("scaleTargetRef") if isinstance(spec, dict) else None
    if not isinstance(spec, dict) or not isinstance(reference, dict):
        return []

    min_replicas = spec.get("minReplicaCount") or 1
    max_replicas = spec.get("maxReplicaCount") or 100
    if not isinstance(min_replicas, int) or not isinstance(max_replicas, int):
        return []

    target = {"kind": str(reference.get("kind", "Deployment")), "name": str(reference.get("name"))}
    scaler = {"scaleTargetRef": target, "minReplicas": min_replicas, "maxReplicas": max_replicas}
    return [{"kind": "ScaledObject", "metadata": obj["metadata"], "spec": scaler}]


MANIFEST_AUTOSCALERS = [ManifestAutoscaler("keda.sh", "ScaledObject", _scalers)]
