"""Knative Serving scales the Deployment of each revision, by default down to 0."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.extension import WorkloadOperator, annotations_of, labels_of
from pytest_k8sha.models.workloads.operators import WorkloadScaler

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.workload import Workload


def knative_minimum(workload: Workload) -> int | None:
    """Returns the lower scale bound of a Knative revision; None for any other workload."""
    if "serving.knative.dev/revision" not in labels_of(workload.obj):
        return None
    annotated = {**annotations_of(workload.obj), **workload.annotations}
    bound = annotated.get("autoscaling.knative.dev/min-scale") or annotated.get(
        "autoscaling.knative.dev/minScale"
    )
    return int(bound) if bound and bound.isdecimal() else 0


_REMEDY = "set the annotation autoscaling.knative.dev/min-scale: {replicas} in the Knative Service's template"
WORKLOAD_OPERATORS = [WorkloadOperator(scaler=WorkloadScaler("Knative", knative_minimum, _REMEDY))]
