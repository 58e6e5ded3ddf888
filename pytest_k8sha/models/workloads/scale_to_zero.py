"""Workloads that are scaled to 0 on purpose: by KEDA, by Knative, or by another controller."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.autoscalers import min_replicas
from pytest_k8sha.core.kubernetes.objects import Object, annotations_of, labels_of, value_at
from pytest_k8sha.models.workloads import keda, operators

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.indexes import Indexes
    from pytest_k8sha.models.workloads.workload import Workload


@dataclass(frozen=True)
class AutoscalerSource:
    """A reference to the ScaledObject that an autoscaler is generated from."""

    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{keda.KIND} {self.name}"

    def read(self, indexes: Indexes) -> Object | None:
        """Returns the ScaledObject; None if it does not exist or the user may not list its kind."""
        objects = indexes.objects_by_name(keda.GROUP, keda.KIND, self.namespace)
        return (objects or {}).get(self.name)


def source_of(scaler: Object) -> AutoscalerSource | None:
    """Returns the source of a generated autoscaler; None for any other autoscaler."""
    name = keda.scaled_object_name(scaler)
    return AutoscalerSource(scaler["metadata"].get("namespace", ""), name) if name else None


def is_source(scaler: Object) -> bool:
    """Whether this is the ScaledObject itself, which stands in for the autoscaler that it would generate."""
    return scaler.get("kind") == keda.KIND


def knative_minimum(workload: Workload) -> int | None:
    """Returns the lower scale bound of a Knative revision, which needs no autoscaler; None for any other workload."""
    if "serving.knative.dev/revision" not in labels_of(workload.obj):
        return None

    annotations = {**annotations_of(workload.obj), **workload.annotations}
    prefix = "autoscaling.knative.dev"
    bound = annotations.get(f"{prefix}/min-scale") or annotations.get(f"{prefix}/minScale")
    return int(bound) if bound and bound.isdecimal() else 0


def unread_minimum(indexes: Indexes, scaler: Object | None) -> str:
    """Explains why it is unknown whether an autoscaler's minimum of 1 stands for 0 in its source; empty if known."""
    if scaler is None or min_replicas(scaler) > 1:
        return ""

    source = source_of(scaler)
    if not source or source.read(indexes) is not None:
        return ""

    return f"{source} could not be read, and may scale it to 0 on purpose: allow list on scaledobjects.{keda.GROUP}"


def reaches_zero(indexes: Indexes, scaler: Object) -> bool:
    """Whether the minimum of an autoscaler, or of its source, is 0."""
    source = source_of(scaler)
    if source and (obj := source.read(indexes)):
        return not value_at(obj, keda.MINIMUM)
    return min_replicas(scaler) == 0


def on_demand(indexes: Indexes, workload: Workload) -> str:
    """Names the autoscaler whose minimum for the workload is 0; empty if there is none."""
    if knative_minimum(workload) == 0:
        return "Knative scales it to 0 when it is idle"

    scaler = indexes.autoscaler_of(workload)
    if scaler is None or not reaches_zero(indexes, scaler):
        return ""

    source = source_of(scaler)
    if source:
        return f"KEDA scales it to 0 when it is idle ({source})"

    return "its autoscaler's minimum is 0"


def intended(indexes: Indexes, workload: Workload) -> str:
    """Names the controller that keeps a workload at 0 replicas; empty if none is known."""
    scaler = indexes.autoscaler_of(workload)
    if scaler is not None and (source := source_of(scaler)):
        return f"KEDA has scaled it to 0 ({source})"

    reason = operators.scaled_to_zero(indexes, workload)
    if reason:
        return reason
    if "downscaler/original-replicas" in annotations_of(workload.obj):
        return "kube-downscaler has scaled it to 0"
    return on_demand(indexes, workload)
