"""Adapts the objects of a snapshot, so that the controllers of a copy and KWOK leave them as they are."""

from __future__ import annotations

import uuid
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.dependencies import declared
from pytest_k8sha.clusters.providers.local.commands import HEARTBEAT_LABEL
from pytest_k8sha.clusters.providers.twin import origin
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot, annotated
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import (
    annotations_of,
    is_being_deleted,
    labels_of,
    name_of,
    value_at,
)
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.taints import NOT_READY, UNREACHABLE

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_ABSENT_OWNER = "notcopied"
"""A suffix of the API version in an owner reference. The garbage collector keeps an object whose owner it cannot look
up."""
_SIMULATED = {"kwok.x-k8s.io/node": "copied"}
_UNREADY = {"k8sha.dev/ready": "false"}
_ENDLESS = {"k8sha.dev/complete-after": "87600h"}
_HANDLED_FINALIZERS = (
    "kubernetes.io/",
    "batch.kubernetes.io/",
    "resource.kubernetes.io/",
    "orphan",
    "foreground",
)
_NODE_LOSS = (NOT_READY, UNREACHABLE)
_DEFAULT_TOLERATION = 300
_CONTROL_PLANE_ROLES = (
    "system:controller:", "system:kube-controller-manager", "system:kube-scheduler", "system:volume-scheduler",
    "system::", "extension-apiserver-authentication-reader", "system:discovery",
)  # fmt: skip
_CONTROL_PLANE_OBJECTS = {
    ("Service", "default", "kubernetes"),
    ("Endpoints", "default", "kubernetes"),
    ("EndpointSlice", "default", "kubernetes"),
    ("ConfigMap", "kube-system", "extension-apiserver-authentication"),
    ("ConfigMap", "kube-system", "kube-apiserver-legacy-service-account-token-tracking"),
}


def belongs_to_control_plane(obj: Object) -> bool:
    """Whether a copy keeps its own object of this name."""
    return (obj["kind"], obj["metadata"].get("namespace"), name_of(obj)) in _CONTROL_PLANE_OBJECTS


class Adaptation:
    """Adapts the objects of one snapshot for its copy.

    ``toleration`` replaces the 300 seconds for which pods stay on a lost node by default.
    """

    def __init__(self, snapshot: ClusterSnapshot, toleration: int) -> None:
        self._snapshot = snapshot
        self._toleration = toleration
        self._ready_nodes = {name_of(node) for node in snapshot["nodes"] if is_ready(node)}
        self._uids = {
            obj["metadata"].get("uid")
            for objects in snapshot.objects.values()
            for obj in objects
            if not _identifies_cluster(obj) and not belongs_to_control_plane(obj)
        }

    def objects(self, resource: str) -> Iterator[Object]:
        """Yields the objects of a resource as the copy stores them, without those of the control
        plane.
        """
        for original in self._snapshot.objects.get(resource, ()):
            if belongs_to_control_plane(original):
                continue

            obj = {**original, "metadata": self._metadata(original)}
            if resource == "nodes":
                # Not "off", which healing a fault would switch on.
                obj["metadata"]["labels"] = {
                    **labels_of(obj),
                    HEARTBEAT_LABEL: "on" if is_ready(obj) else "never",
                }
                obj = annotated(obj, _SIMULATED)
            elif resource == "pods":
                obj = self._pod(obj)
            elif resource == "jobs.batch":
                obj["spec"] = _without(obj["spec"], "activeDeadlineSeconds")
                obj["spec"]["template"] = annotated(obj["spec"]["template"], _ENDLESS)
            elif resource.endswith(".rbac.authorization.k8s.io") and name_of(obj).startswith(
                _CONTROL_PLANE_ROLES
            ):
                # At its start, the API server then adds the permissions that its version of the controllers needs.
                obj = annotated(obj, {"rbac.authorization.kubernetes.io/autoupdate": "true"})
            yield obj

    def _metadata(self, obj: Object) -> Object:
        metadata = dict(obj["metadata"])
        if _identifies_cluster(obj) or not metadata.get("uid"):
            metadata["uid"] = str(uuid.uuid4())

        owners = metadata.get("ownerReferences")
        if owners:
            metadata["ownerReferences"] = [self._owner_reference(owner) for owner in owners]

        # No operator runs in the copy, so keep only the finalizers that Kubernetes itself removes.
        if metadata.get("finalizers") and not is_being_deleted(obj):
            metadata["finalizers"] = [
                name for name in metadata["finalizers"] if name.startswith(_HANDLED_FINALIZERS)
            ]
        return metadata

    def _owner_reference(self, owner: Object) -> Object:
        """Marks the reference to an owner that was not copied (see `_ABSENT_OWNER`)."""
        if owner["uid"] in self._uids:
            return owner
        return {**owner, "apiVersion": owner["apiVersion"] + _ABSENT_OWNER}

    def _pod(self, pod: Object) -> Object:
        """Tells KWOK to leave a pod unready or running as it is, and shortens its default
        tolerations.
        """
        node = value_at(pod, "spec.nodeName")
        if node and not is_ready(pod):
            pod = annotated(pod, _UNREADY)
        if owner_of(pod).get("kind") == "Job":
            pod = annotated(pod, _ENDLESS)
        if node in self._ready_nodes and (tolerations := pod["spec"].get("tolerations")):
            pod["spec"] = {**pod["spec"], "tolerations": list(map(self._shortened, tolerations))}
        return pod

    def _shortened(self, toleration: Object) -> Object:
        is_default = (
            toleration.get("key") in _NODE_LOSS
            and toleration.get("tolerationSeconds") == _DEFAULT_TOLERATION
        )
        if not is_default:
            return toleration
        return {**toleration, "tolerationSeconds": self._toleration}


def unmarked(obj: Object) -> Object:
    """Returns an object of a copy with its original owner references, and without the record of its origin."""
    metadata = dict(obj["metadata"])
    owners = metadata.get("ownerReferences") or ()
    if any(owner["apiVersion"].endswith(_ABSENT_OWNER) for owner in owners):
        metadata["ownerReferences"] = [
            {**o, "apiVersion": o["apiVersion"].removesuffix(_ABSENT_OWNER)} for o in owners
        ]

    if origin.ANNOTATION in annotations_of(obj):
        metadata["annotations"] = _without(
            metadata["annotations"], origin.ANNOTATION, declared.ANNOTATION
        )
    if metadata == obj["metadata"]:
        return obj
    return {**obj, "metadata": metadata}


def _identifies_cluster(obj: Object) -> bool:
    """The uid of kube-system identifies a cluster, and a copy must not be mistaken for its source."""
    return (obj["kind"], name_of(obj)) == ("Namespace", origin.NAMESPACE)


def _without(fields: dict[str, Any], *keys: str) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if name not in keys}
