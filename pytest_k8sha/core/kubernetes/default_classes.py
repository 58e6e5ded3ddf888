"""Which class is the default, and what a PriorityClass or RuntimeClass gives to a new pod.

Of several default StorageClasses or IngressClasses, a new object gets the newest.
Source: ``IsDefaultAnnotation`` in pkg/volume/util, and ``IngressClass`` in k8s.io/api/networking/v1.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from pytest_k8sha.core.kubernetes.objects import Object, annotations_of, value_at

DEFAULT_STORAGE_CLASS = "storageclass.kubernetes.io/is-default-class"
DEFAULT_INGRESS_CLASS = "ingressclass.kubernetes.io/is-default-class"

_ANNOTATIONS = {
    "StorageClass": (DEFAULT_STORAGE_CLASS, "storageclass.beta.kubernetes.io/is-default-class"),
    "IngressClass": (DEFAULT_INGRESS_CLASS,),
}


def default_class_annotations(kind: str, obj: Mapping[str, Any]) -> list[str]:
    """Returns the annotations that mark a class of this kind as the default."""
    annotations = annotations_of(obj)
    return [key for key in _ANNOTATIONS[kind] if annotations.get(key) == "true"]


def is_default_class(kind: str, obj: Mapping[str, Any]) -> bool:
    """Whether a class of this kind is marked as the default."""
    return bool(default_class_annotations(kind, obj))


def default_priority_class(classes: Iterable[Object]) -> Object | None:
    """Returns the PriorityClass of a pod that names none. Of several defaults, that is the lowest.

    Source: `getDefaultPriorityClass` in plugin/pkg/admission/priority.
    """
    defaults = [obj for obj in classes if obj.get("globalDefault")]
    if not defaults:
        return None
    return min(defaults, key=lambda obj: obj.get("value") or 0)


def priority_fields(priority_class: Object | None) -> Object:
    """Returns the class name and the priority in the spec of a pod that has this class, or none."""
    return {
        "priorityClassName": value_at(priority_class, "metadata.name"),
        "priority": value_at(priority_class, "value") or 0,
    }


def runtime_class_fields(runtime_class: Object, pod_spec: Mapping[str, Any]) -> Object:
    """Returns the fields of a pod's spec that its RuntimeClass sets or extends. An empty field is None.

    Source: `setOverhead` and `setScheduling` in plugin/pkg/admission/runtimeclass.
    """
    scheduling = runtime_class.get("scheduling") or {}
    selector = {**(pod_spec.get("nodeSelector") or {}), **(scheduling.get("nodeSelector") or {})}

    own = pod_spec.get("tolerations") or []
    added = [entry for entry in scheduling.get("tolerations") or () if entry not in own]
    return {
        "overhead": value_at(runtime_class, "overhead.podFixed"),
        "nodeSelector": selector or None,
        "tolerations": [*own, *added] or None,
    }


def runtime_class_conflicts(runtime_class: Object, pod_spec: Mapping[str, Any]) -> list[str]:
    """Returns the node labels for which a pod and its RuntimeClass select different values. Such a pod is rejected."""
    required = value_at(runtime_class, "scheduling.nodeSelector") or {}
    own = pod_spec.get("nodeSelector") or {}
    return sorted(key for key, value in own.items() if required.get(key, value) != value)
