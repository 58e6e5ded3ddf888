"""Reduces objects to the fields that scheduling and eviction read, which makes each write cheap."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_SCHEDULING = (
    "affinity", "hostNetwork", "nodeSelector", "overhead", "preemptionPolicy", "priority", "resources", "tolerations",
    "topologySpreadConstraints",
)  # fmt: skip


def pod(original: Object, name: str, *, ready: bool = False, **overrides: Any) -> Object:
    """The pod under a new name, with ``overrides`` in its spec. It has no grace period, so its deletion needs no
    kubelet."""
    spec = original["spec"]
    stripped = {**_only(spec, *_SCHEDULING), "terminationGracePeriodSeconds": 0, **overrides}
    stripped["volumes"] = [
        volume for volume in spec.get("volumes") or [] if "persistentVolumeClaim" in volume
    ]
    for key in ("containers", "initContainers"):
        stripped[key] = [
            _only(c, "name", "image", "resources", "ports", "restartPolicy")
            for c in spec.get(key) or []
        ]

    status = {"conditions": [{"type": "Ready", "status": str(ready)}], "phase": "Pending"}
    if stripped.get("nodeName"):
        status |= _only(original.get("status") or {}, "phase", "startTime")

    metadata = _only(
        original["metadata"], "namespace", "labels", "ownerReferences", "creationTimestamp"
    )
    metadata |= {"name": name, "uid": name}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": metadata,
        "spec": stripped,
        "status": status,
    }


def node(original: Object) -> Object:
    """Returns a node with only its labels, taints and resources."""
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": _only(original["metadata"], "name", "uid", "labels"),
        "spec": _only(original.get("spec") or {}, "taints", "unschedulable"),
        "status": _only(
            original.get("status") or {}, "allocatable", "capacity", "declaredFeatures"
        ),
    }


def workload(original: Object) -> Object:
    """Returns a workload with only its replica count, which budgets read, and its selector, by which pods spread."""
    metadata = _only(original["metadata"], "name", "namespace", "uid", "ownerReferences")
    spec = _only(original.get("spec") or {}, "replicas", "selector")
    return {**_only(original, "apiVersion", "kind"), "metadata": metadata, "spec": spec}


def _only(fields: Mapping[str, Any], *keys: str) -> Object:
    return {key: fields[key] for key in keys if key in fields}
