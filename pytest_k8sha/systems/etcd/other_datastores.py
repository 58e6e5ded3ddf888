"""Recognizes a self-managed control plane whose datastore is no etcd on its nodes, such as SQLite on k3s."""

import json
from collections.abc import Sequence

from pytest_k8sha.extension import Object, annotations_of, labels_of, value_at
from pytest_k8sha.models.nodes import node_roles

FOLDERS = ("/var/lib/rancher/k3s", "/var/lib/k0s", "/var/snap/microk8s")
"""Where the distributions keep such a datastore."""


def server_arguments(node: Object) -> list[str]:
    """Returns the arguments of k3s or RKE2, which split ``--flag=value`` into two. Empty for other distributions."""
    annotations = annotations_of(node)
    text = annotations.get("k3s.io/node-args") or annotations.get("rke2.io/node-args") or "[]"
    try:
        return [str(argument) for argument in json.loads(text)]
    except TypeError, ValueError:
        return []


def has_hidden_servers(nodes: Sequence[Object]) -> bool:
    """Whether the nodes are of a distribution whose servers need not be nodes, as is the default of k0s."""
    return any(_distribution(node) in {"k0s", "k3s", "rke2"} for node in nodes)


def first_step(server: Object) -> str:
    """Says how to back up the datastore of a control plane node without etcd."""
    distribution = _distribution(server)
    is_external = "--datastore-endpoint" in server_arguments(server) or _has_endpoint_variable(
        server
    )
    token = f"/var/lib/rancher/{distribution}/server/token"
    if is_external:
        return f"schedule dumps of the database in --datastore-endpoint, and copies of {token}"
    if distribution == "k3s":
        return f"schedule copies of the SQLite datastore in /var/lib/rancher/k3s/server/db, and of {token}"
    if distribution == "k0s":
        return "schedule `k0s backup` on one controller"
    if "node.kubernetes.io/microk8s-controlplane" in labels_of(server):
        return "schedule `microk8s dbctl backup` on one control plane node"
    return "schedule backups of the datastore that the API servers use, for etcd with `etcdctl snapshot save`"


def servers(nodes: Sequence[Object]) -> list[Object]:
    """Returns the control plane nodes. Simulated ones are left out, because they run nothing."""
    real = [node for node in nodes if "kwok.x-k8s.io/node" not in annotations_of(node)]
    return list(filter(node_roles.runs_api_server, real))


def _has_endpoint_variable(node: Object) -> bool:
    return "K3S_DATASTORE_ENDPOINT" in annotations_of(node).get("k3s.io/node-env", "")


def _distribution(node: Object) -> str:
    """Returns the start of the suffix of a version such as ``v1.31.2+k3s1``."""
    suffix = str(value_at(node, "status.nodeInfo.kubeletVersion")).partition("+")[2]
    return next((name for name in ("k0s", "k3s", "rke2") if suffix.startswith(name)), "")
