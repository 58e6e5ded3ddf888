"""KEDA generates a HorizontalPodAutoscaler from each ScaledObject, and itself scales between 0 and 1."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.conditions import conditions_of
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.safety.free_text import redact_text

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

GROUP = "keda.sh"
KIND = "ScaledObject"
FIELDS = {
    "spec.minReplicas": "spec.minReplicaCount",
    "spec.maxReplicas": "spec.maxReplicaCount",
    "spec.behavior": "spec.advanced.horizontalPodAutoscalerConfig.behavior",
    "containerResource.container": "spec.triggers[].metadata.containerName",
}
"""The path in a ScaledObject for each field of an autoscaler."""
MINIMUM = FIELDS["spec.minReplicas"]
"""Its default is 0."""

_LABEL = "scaledobject.keda.sh/name"


def scaled_object_name(scaler: Object) -> str:
    """Returns the name of the ScaledObject from which KEDA generates an autoscaler; empty for any other autoscaler."""
    if scaler.get("kind") == KIND:
        return str(scaler["metadata"]["name"])

    owner = owner_of(scaler)
    if owner.get("kind") == KIND:
        return str(owner["name"])
    return str(labels_of(scaler).get(_LABEL, ""))


def problems(obj: Object) -> Iterator[Finding]:
    """KEDA itself scales between 0 and 1, so the autoscaler's conditions do not show that this has stopped."""
    for condition in conditions_of(obj):
        if (condition.get("type"), condition.get("status")) == ("Ready", "False"):
            message = f"ScaledObject {obj['metadata']['name']} is not ready: {redact_text(condition.get('message'))}"
            remedy = "correct its spec.triggers or their credentials"
            yield Finding.failed(
                obj, message, code="scaled-object-not-ready", remedy=remedy, field="spec"
            )


def autoscalers(obj: Object) -> list[Object]:
    """Returns the autoscaler that KEDA creates for a manifest, whose fields may have any type."""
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
    return [{"kind": KIND, "metadata": obj["metadata"], "spec": scaler}]
