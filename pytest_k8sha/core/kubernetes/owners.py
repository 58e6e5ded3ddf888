"""The owners of an object, and the workload of a pod.

To find what a pod belongs to, call `workload_reference` if you have the ReplicaSets, `workload_of` if you have only
the pod, and `controller_or_self` if each ReplicaSet of a Deployment counts separately.

Sources: `GetControllerOf` in k8s.io/apimachinery/pkg/apis/meta/v1, and `daemonSetFilter` and
`mirrorPodFilter` in k8s.io/kubectl/pkg/drain.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of, name_of

TEMPLATE_HASH = "pod-template-hash"
"""The label that distinguishes the ReplicaSets of a Deployment. Its value ends each one's name."""


class KindAndName(NamedTuple):
    """An object in the namespace of a pod."""

    kind: str
    name: str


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


def controller_or_self(pod: Mapping[str, Any]) -> KindAndName:
    """Returns a pod's direct controller, such as its ReplicaSet, or else the pod itself."""
    return _owner_or_self(controller(pod), pod)


def workload_of(pod: Mapping[str, Any]) -> KindAndName:
    """Returns a pod's Deployment (see `deployment_of`), or else its owner, or else the pod itself."""
    deployment = deployment_of(pod)
    if deployment:
        return KindAndName("Deployment", deployment)
    return _owner_or_self(owner_of(pod), pod)


def _owner_or_self(owner: Mapping[str, Any], pod: Mapping[str, Any]) -> KindAndName:
    return KindAndName(owner.get("kind", "Pod"), str(owner.get("name") or name_of(pod)))


def workload_reference(
    pod: Mapping[str, Any],
    replica_sets: Mapping[Any, Mapping[str, Any]],
    *,
    any_owner: bool = False,
) -> Mapping[str, Any]:
    """Returns the reference to the controller of a pod's ReplicaSet, or else to the pod's owner; empty if it has none.

    ``replica_sets`` are by UID. With ``any_owner``, the owner of the ReplicaSet need not be marked as its controller.
    """
    owner = owner_of(pod)
    replica_set = replica_sets.get(owner.get("uid"))
    if not owner or replica_set is None:
        return owner

    workload = owner_of(replica_set) if any_owner else controller(replica_set)
    return workload or owner


def deployment_of(pod: Mapping[str, Any]) -> str:
    """Returns the name of a pod's Deployment, derived from that of its ReplicaSet; empty if it has none."""
    owner = owner_of(pod)
    if owner.get("kind") != "ReplicaSet":
        return ""

    name = without_template_hash(owner["name"], pod)
    return name if name != owner["name"] else ""


def controller_name(pod: Mapping[str, Any]) -> str:
    """Returns the name of a pod's workload: its Deployment, or else its controller, or else the pod itself."""
    return without_template_hash(controller_or_self(pod).name, pod)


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
