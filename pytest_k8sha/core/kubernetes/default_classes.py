"""Which StorageClass or IngressClass is the default. Of several, a new object gets the newest.

Source: ``IsDefaultAnnotation`` in pkg/volume/util, and ``IngressClass`` in k8s.io/api/networking/v1.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pytest_k8sha.core.kubernetes.objects import annotations_of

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
