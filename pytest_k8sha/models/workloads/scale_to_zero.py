"""Workloads that are scaled to 0 on purpose, and the extension points for the systems that scale them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.autoscalers import min_replicas
from pytest_k8sha.core.kubernetes.objects import Object, annotations_of, value_at
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.models.workloads import operators
from pytest_k8sha.models.workloads.operators import AutoscalerGenerator, WorkloadScaler

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.indexes import Indexes
    from pytest_k8sha.models.workloads.workload import Workload


AUTOSCALER_GENERATORS: ExtensionPoint[AutoscalerGenerator] = ExtensionPoint(
    "WorkloadOperator.autoscaler_generator", AutoscalerGenerator
)
WORKLOAD_SCALERS: ExtensionPoint[WorkloadScaler] = ExtensionPoint(
    "WorkloadOperator.scaler", WorkloadScaler
)


@dataclass(frozen=True)
class AutoscalerSource:
    """A reference to the custom resource that an autoscaler is generated from."""

    generator: AutoscalerGenerator
    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.generator.kind} {self.name}"

    @property
    def minimum_field(self) -> str:
        """The path of the field in the custom resource that stands for ``spec.minReplicas``."""
        return self.generator.fields["spec.minReplicas"]

    def read(self, indexes: Indexes) -> Object | None:
        """Returns the custom resource; None if it does not exist or the user may not list its kind."""
        objects = indexes.objects_by_name(
            self.generator.api_group, self.generator.kind, self.namespace
        )
        return (objects or {}).get(self.name)


def source_of(scaler: Object) -> AutoscalerSource | None:
    """Returns the source of a generated autoscaler; None for any other autoscaler."""
    for generator in AUTOSCALER_GENERATORS:
        name = generator.source_name(scaler)
        if name:
            return AutoscalerSource(generator, scaler["metadata"].get("namespace", ""), name)
    return None


def is_source(scaler: Object) -> bool:
    """Whether this is the custom resource itself, which stands in for the autoscaler that it would generate."""
    return any(scaler.get("kind") == generator.kind for generator in AUTOSCALER_GENERATORS)


def scaler_of(workload: Workload) -> tuple[WorkloadScaler, int] | None:
    """Returns the `WorkloadScaler` of a workload and its lower scale bound; None if it has none."""
    for scaler in WORKLOAD_SCALERS:
        minimum = scaler.minimum(workload)
        if minimum is not None:
            return scaler, minimum
    return None


def unread_minimum(indexes: Indexes, scaler: Object | None) -> str:
    """Explains why it is unknown whether an autoscaler's minimum of 1 stands for 0 in its source; empty if known."""
    if scaler is None or min_replicas(scaler) > 1:
        return ""

    source = source_of(scaler)
    if not source or source.read(indexes) is not None:
        return ""

    resource = f"{source.generator.plural}.{source.generator.api_group}"
    return f"{source} could not be read, and may scale it to 0 on purpose: allow list on {resource}"


def reaches_zero(indexes: Indexes, scaler: Object) -> bool:
    """Whether the minimum of an autoscaler, or of its source, is 0."""
    source = source_of(scaler)
    if source and (obj := source.read(indexes)):
        return not value_at(obj, source.minimum_field)
    return min_replicas(scaler) == 0


def on_demand(indexes: Indexes, workload: Workload) -> str:
    """Names the autoscaler whose minimum for the workload is 0; empty if there is none."""
    system, minimum = scaler_of(workload) or (None, None)
    if system and minimum == 0:
        return f"{system.name} scales it to 0 when it is idle"

    scaler = indexes.autoscaler_of(workload)
    if scaler is None or not reaches_zero(indexes, scaler):
        return ""

    source = source_of(scaler)
    if source:
        return f"{source.generator.name} scales it to 0 when it is idle ({source})"

    return "its autoscaler's minimum is 0"


def intended(indexes: Indexes, workload: Workload) -> str:
    """Names the controller that keeps a workload at 0 replicas; empty if none is known."""
    scaler = indexes.autoscaler_of(workload)
    if scaler is not None and (source := source_of(scaler)):
        return f"{source.generator.name} has scaled it to 0 ({source})"

    reason = operators.scaled_to_zero(indexes, workload)
    if reason:
        return reason
    if "downscaler/original-replicas" in annotations_of(workload.obj):
        return "kube-downscaler has scaled it to 0"
    return on_demand(indexes, workload)
