"""Which workload a HorizontalPodAutoscaler scales, and how far down.

Source: ``HorizontalPodAutoscalerSpec`` in k8s.io/api/autoscaling/v2.
"""

from __future__ import annotations

from pytest_k8sha.core.kubernetes.objects import Object, value_at
from pytest_k8sha.core.model import ObjectRef


def scale_target(autoscaler: Object) -> ObjectRef:
    """Returns the workload, which is in the autoscaler's namespace. What the manifest omits is empty."""
    target = value_at(autoscaler, "spec.scaleTargetRef")
    return ObjectRef(
        kind=str(value_at(target, "kind") or ""),
        name=str(value_at(target, "name") or ""),
        namespace=value_at(autoscaler, "metadata.namespace") or "",
        api_version=str(value_at(target, "apiVersion") or ""),
    )


def min_replicas(autoscaler: Object) -> int:
    """Returns ``spec.minReplicas``, which is 1 by default. It can be 0 with the feature gate HPAScaleToZero."""
    minimum = value_at(autoscaler, "spec.minReplicas")
    return minimum if isinstance(minimum, int) else 1


def min_active_replicas(autoscaler: Object) -> int:
    """Returns the lowest number of replicas while the workload is not scaled to zero."""
    return max(min_replicas(autoscaler), 1)
