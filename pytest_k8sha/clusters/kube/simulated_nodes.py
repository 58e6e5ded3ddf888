"""Nodes that KWOK simulates. They have no kubelet, and their addresses are made up.

A request for a pod's log, exec, attach, port-forward or proxy would make the API server connect to such an address.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import ApiError, NodesSimulated

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.discovery import Requests

__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here

REMEDY = (
    "use a kind cluster (--k8sha-cluster NAME=kind); the marker "
    'k8sha_requires("nodes:real") skips the test on other clusters'
)


def is_simulated(node: Mapping[str, Any]) -> bool:
    """Whether the node has the labels, annotations or container runtime that KWOK and its tools set
    (https://kwok.sigs.k8s.io/docs/user/kwok-manage-nodes-and-pods/)."""
    meta = node["metadata"]
    marks = {**(meta.get("annotations") or {}), **(meta.get("labels") or {})}
    runtime = node.get("status", {}).get("nodeInfo", {}).get("containerRuntimeVersion", "")
    is_kwok = marks.get("type") == "kwok" or runtime.startswith("kwok")
    return is_kwok or any(key.startswith("kwok.x-k8s.io/") for key in marks)


def require_real_node(client: Requests, pod: Mapping[str, Any]) -> None:
    """Raises `NodesSimulated` if the pod is on a simulated node. A node that may not be read counts as real."""
    name = (pod.get("spec") or {}).get("nodeName")
    if not name:
        return

    with ApiError.suppress(403, 404):
        if is_simulated(client.get(f"/api/v1/nodes/{name}")):
            problem = f"pod {pod['metadata']['name']} is on the simulated node {name}, where no container runs"
            raise NodesSimulated(problem, remedy=REMEDY)
