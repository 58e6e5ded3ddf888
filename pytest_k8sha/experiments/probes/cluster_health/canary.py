"""The canary: a small Deployment that shows whether the cluster can still schedule and run a pod."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters import helper_pods, pod_ids
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.experiments.probes.cluster_health.transition import lost_node_tolerations

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.errors import K8shaError

IMAGE = "registry.k8s.io/pause:3.10"
LABEL = "k8sha-canary"
PLACED = 60.0
"""Seconds for its pod to be created, scheduled and ready, even by controllers that have just taken over."""


def deployment(name: str, *, near: str = "") -> dict[str, Any]:
    """Returns a one-pod Deployment that every Pod Security level admits. The pod prefers the node ``near``, and is
    evicted from a lost node after a second."""
    container = {
        "name": "pause",
        "image": IMAGE,
        "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"memory": "32Mi"}},
        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
    }
    spec: dict[str, Any] = {
        "automountServiceAccountToken": False,
        "terminationGracePeriodSeconds": 1,
        "securityContext": {
            "runAsNonRoot": True,
            "runAsUser": 65535,
            "seccompProfile": {"type": "RuntimeDefault"},
        },
        "tolerations": lost_node_tolerations(1),
        "containers": [container],
    }
    if near:
        host = {"key": HOSTNAME, "operator": "In", "values": [near]}
        prefers = {"weight": 100, "preference": {"matchExpressions": [host]}}
        spec["affinity"] = {
            "nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [prefers]}
        }

    labels = {LABEL: name}
    template = {"metadata": {"labels": labels}, "spec": spec}
    workload = {"replicas": 1, "selector": {"matchLabels": labels}, "template": template}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name},
        "spec": workload,
    }


def placed(
    cluster: ConnectedCluster, namespace: str, name: str, *, near: str = "", timeout: float = PLACED
) -> str:
    """Creates a canary and returns the node of its ready pod. Raises `WaitTimeout` and `ApiError`."""
    manifest = deployment(name, near=near)
    template = manifest["spec"]["template"]
    template["spec"] = pod_ids.admissible(template["spec"], cluster)
    cluster.resource("apps/v1", "Deployment").create(manifest, namespace)

    what = f"the canary {name} is placed and ready"
    ready = helper_pods.wait_for_selected(
        cluster, [namespace], f"{LABEL}={name}", count=1, what=what, timeout=timeout, interval=0.05
    )
    return str(ready[0]["spec"]["nodeName"])


def trouble(error: K8shaError) -> str:
    """Returns the first line of an error."""
    return str(error).splitlines()[0]
