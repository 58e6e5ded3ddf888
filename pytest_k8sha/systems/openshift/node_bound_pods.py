"""The guard pods, whose PodDisruptionBudgets let a drain take only one control plane node at a time."""

from pytest_k8sha.extension import Object, labels_of, owner_of
from pytest_k8sha.models.nodes.node_bound_pods import NodeBoundPods


def _is_guard(pod: Object) -> bool:
    in_system_namespace = pod["metadata"].get("namespace", "").startswith("openshift-")
    return in_system_namespace and labels_of(pod).get("app") == "guard" and not owner_of(pod)


NODE_BOUND_PODS = [
    NodeBoundPods(
        _is_guard, "OpenShift keeps a guard pod on each control plane node", is_evicted=True
    )
]
