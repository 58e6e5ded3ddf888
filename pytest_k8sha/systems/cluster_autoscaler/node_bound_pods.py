"""The pods that ask Cluster Autoscaler to treat them like those of a DaemonSet."""

from pytest_k8sha.extension import Object, annotations_of, owner_of
from pytest_k8sha.models.nodes.node_bound_pods import NodeBoundPods

_ANNOTATION = "cluster-autoscaler.kubernetes.io/daemonset-pod"
_BUILT_IN_CONTROLLERS = ("DaemonSet", "Job", "ReplicaSet", "ReplicationController", "StatefulSet")
"""The annotation does not change where these replace a pod."""


def _is_annotated(pod: Object) -> bool:
    return (
        annotations_of(pod).get(_ANNOTATION) == "true"
        and owner_of(pod).get("kind") not in _BUILT_IN_CONTROLLERS
    )


NODE_BOUND_PODS = [
    NodeBoundPods(
        _is_annotated, f"the annotation {_ANNOTATION} says that they serve only their node"
    )
]
