"""Recognizes the nodes and static pods of a control plane, whichever distribution installed it."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from pytest_k8sha.core.kubernetes.objects import labels_of, value_at
from pytest_k8sha.core.kubernetes.owners import is_mirror_pod
from pytest_k8sha.core.kubernetes.well_known_labels import CONTROL_PLANE, MASTER

ETCD_ROLE = "node-role.kubernetes.io/etcd"
_API_SERVER_ROLES = (
    CONTROL_PLANE,
    MASTER,  # OpenShift, and older clusters
    "node-role.kubernetes.io/controlplane",  # RKE
    "node.kubernetes.io/microk8s-controlplane",
)
_COMPONENT = re.compile(
    r"(?:openshift-)?(etcd|kube-(?:apiserver|controller-manager|scheduler))(?:-manager-main)?"
)
"""kOps runs the cluster's etcd in the pod ``etcd-manager-main``."""


def runs_api_server(node: Mapping[str, Any]) -> bool:
    """Whether its role says that it runs an API server, a controller manager and a scheduler."""
    return any(labels_of(node).get(role, "false") != "false" for role in _API_SERVER_ROLES)


def runs_etcd(node: Mapping[str, Any]) -> bool:
    """Whether the Node object shows an etcd member. Talos runs one on each control plane node, without a pod."""
    if labels_of(node).get(ETCD_ROLE, "false") != "false":
        return True

    is_talos = str(value_at(node, "status.nodeInfo.osImage")).startswith("Talos")
    return is_talos and runs_api_server(node)


def is_control_plane(node: Mapping[str, Any]) -> bool:
    """Whether a node belongs to the control plane, even if it runs only etcd."""
    return runs_api_server(node) or runs_etcd(node)


def component_of(pod: Mapping[str, Any]) -> str:
    """The control plane component that a static pod runs, such as ``etcd``; empty for any other pod."""
    if not is_mirror_pod(pod):
        return ""
    labels = labels_of(pod)
    matches = (_COMPONENT.fullmatch(labels.get(key, "")) for key in ("component", "k8s-app", "app"))
    return next((match[1] for match in matches if match), "")
