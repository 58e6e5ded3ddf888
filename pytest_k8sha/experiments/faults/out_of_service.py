"""Taints a node that is powered off as out of service, so that Kubernetes detaches its volumes at once.

https://kubernetes.io/docs/concepts/cluster-administration/node-shutdown/#non-graceful-node-shutdown
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.cleanup.undo_names import OUT_OF_SERVICE
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

KEY = "node.kubernetes.io/out-of-service"
TAINT = {"key": KEY, "value": "k8sha", "effect": "NoExecute"}
"""Its value distinguishes it from the taint of an administrator or a controller, which is never removed."""


@contextmanager
def tainted(cluster: ConnectedCluster, node: str) -> Iterator[None]:
    """Taints the node during the block. The node must be off: otherwise two nodes may write to one volume."""
    details = {"of": OUT_OF_SERVICE, "node": node}
    entry = undo.begin(cluster, f"taint {KEY} of node {node}", undo_spec=details)
    try:
        _update(cluster, node, add=True)
        yield
    finally:
        remove_taint(cluster, details)
        undo.end(cluster, entry)


def remove_taint(cluster: ConnectedCluster, details: Mapping[str, Any]) -> None:
    """Removes the taint of `tainted`. Idempotent."""
    _update(cluster, details["node"], add=False)


def _update(cluster: ConnectedCluster, name: str, *, add: bool) -> None:
    """Adds or removes `TAINT`. A patch replaces all taints, so it is retried if the node controller has changed them
    meanwhile."""
    nodes = cluster.resource("v1", "Node")

    def attempt() -> bool:
        node = nodes.find(name)
        current = (node or {}).get("spec", {}).get("taints") or []
        taints = [
            taint
            for taint in current
            if (taint["key"], taint.get("value")) != (KEY, TAINT["value"])
        ]
        if add and not any(taint["key"] == KEY for taint in taints):
            taints.append(TAINT)
        if node and taints != current:
            version = node["metadata"]["resourceVersion"]
            nodes.patch(
                name, {"metadata": {"resourceVersion": version}, "spec": {"taints": taints}}
            )
        return True

    eventually(attempt, what=f"the taints of node {name} are updated")
