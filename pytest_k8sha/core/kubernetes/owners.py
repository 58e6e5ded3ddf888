"""The owners of an object, and the workload of a pod.

Sources: `GetControllerOf` in k8s.io/apimachinery/pkg/apis/meta/v1, and `daemonSetFilter` and
`mirrorPodFilter` in k8s.io/kubectl/pkg/drain.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of, name_of

TEMPLATE_HASH = "pod-template-hash"
"""The label that distinguishes the ReplicaSets of a Deployment. Its value ends each one's name."""


def owner_references(obj: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Returns ``metadata.ownerReferences``; empty if there are none."""
    return obj["metadata"].get("ownerReferences") or []


def controller(obj: Mapping[str, Any]) -> Mapping[str, Any]:
    """Returns the owner reference of an object's controller (there is at most one); empty if it has none."""
    for owner in owner_references(obj):
        if owner.get("controller"):
            return owner
    return {}


def owner_of(obj: Mapping[str, Any]) -> Mapping[str, Any]:
    """Returns the reference to the controller, or else to the first owner: some operators omit ``controller``."""
    return controller(obj) or next(iter(owner_references(obj)), {})


def is_owned_by(obj: Mapping[str, Any], uid: str) -> bool:
    """Whether any owner of the object, not only its controller, has this UID."""
    return any(owner.get("uid") == uid for owner in owner_references(obj))


def deployment_of(pod: Mapping[str, Any]) -> str:
    """Returns the name of a pod's Deployment, derived from that of its ReplicaSet; empty if it has none."""
    owner = owner_of(pod)
    if owner.get("kind") != "ReplicaSet":
        return ""

    name = without_template_hash(owner["name"], pod)
    return name if name != owner["name"] else ""


def controller_name(pod: Mapping[str, Any]) -> str:
    """Returns the name of a pod's workload: its Deployment, or else its controller, or else the pod itself."""
    name = str(controller(pod).get("name") or name_of(pod))
    return without_template_hash(name, pod)


def without_template_hash(
    name: str, pod: Mapping[str, Any], other_labels: Iterable[str] = ()
) -> str:
    """Removes a pod's template hash from the name of its ReplicaSet. Custom workloads have it in ``other_labels``."""
    labels = labels_of(pod)
    for key in (TEMPLATE_HASH, *other_labels):
        if key in labels:
            name = name.removesuffix(f"-{labels[key]}")
    return name


def is_mirror_pod(pod: Mapping[str, Any]) -> bool:
    """Whether the pod stands for a static pod, which the kubelet runs from a file.

    The kubelet sets both the annotation and the owner. One is enough, because a stripped object may lack the other.
    """
    has_annotation = "kubernetes.io/config.mirror" in annotations_of(pod)
    return has_annotation or owner_of(pod).get("kind") == "Node"


def is_daemon_set_pod(pod: Mapping[str, Any]) -> bool:
    """Whether a DaemonSet owns the pod."""
    return owner_of(pod).get("kind") == "DaemonSet"


def stays_on_node(pod: Mapping[str, Any]) -> bool:
    """Whether the pod is never replaced on another node, so that `kubectl drain --ignore-daemonsets` leaves it."""
    return is_daemon_set_pod(pod) or is_mirror_pod(pod)
