"""KEDA generates a HorizontalPodAutoscaler from each ScaledObject."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.conditions import conditions_of
from pytest_k8sha.extension import (
    Finding,
    WorkloadOperator,
    labels_of,
    owner_of,
    redact_text,
)
from pytest_k8sha.models.workloads.operators import AutoscalerGenerator

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object

_KEDA_LABEL = "scaledobject.keda.sh/name"


def scaled_object_name(scaler: Object) -> str:
    """Returns the name of the ScaledObject from which KEDA generates an autoscaler; empty for any other autoscaler."""
    if scaler.get("kind") == "ScaledObject":
        return str(scaler["metadata"]["name"])
    owner = owner_of(scaler)
    return str(
        owner["name"]
        if owner.get("kind") == "ScaledObject"
        else labels_of(scaler).get(_KEDA_LABEL, "")
    )


def _problems(obj: Object) -> Iterator[Finding]:
    """KEDA itself scales between 0 and 1, so the autoscaler's conditions do not show that this has stopped."""
    for condition in conditions_of(obj):
        if (condition.get("type"), condition.get("status")) == ("Ready", "False"):
            message = f"ScaledObject {obj['metadata']['name']} is not ready: {redact_text(condition.get('message'))}"
            remedy = "correct its spec.triggers or their credentials"
            yield Finding.failed(
                obj, message, code="scaled-object-not-ready", remedy=remedy, field="spec"
            )


KEDA = AutoscalerGenerator(
    name="KEDA",
    api_group="keda.sh",
    kind="ScaledObject",
    plural="scaledobjects",
    source_name=scaled_object_name,
    fields={
        "spec.minReplicas": "spec.minReplicaCount",
        "spec.maxReplicas": "spec.maxReplicaCount",
        "spec.behavior": "spec.advanced.horizontalPodAutoscalerConfig.behavior",
        "containerResource.container": "spec.triggers[].metadata.containerName",
    },
    problems=_problems,
    shared_target_remedy="add the other autoscaler's metrics to the ScaledObject as triggers, "
    "and delete that autoscaler",
)

WORKLOAD_OPERATORS = [WorkloadOperator(autoscaler_generator=KEDA)]
