"""The balloon pods, which reserve the part of a resizable node that its machine does not currently have."""

from pytest_k8sha.extension import Object, name_of
from pytest_k8sha.models.nodes.node_bound_pods import NodeBoundPods


def _is_balloon(pod: Object) -> bool:
    return pod["metadata"].get("namespace") == "kube-system" and name_of(pod).startswith(
        "gke-system-balloon-pod"
    )


NODE_BOUND_PODS = [
    NodeBoundPods(
        _is_balloon,
        "GKE keeps a balloon pod on each resizable node",
        shrinking="GKE may shrink the balloon pods that reserve room on the nodes",
    )
]
