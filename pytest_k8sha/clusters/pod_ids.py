"""Leaves the user and group ids of a check's pods to a cluster that assigns them.

OpenShift's default SecurityContextConstraints admit only ids from the namespace's range. That applies to the pods that
a controller or a tenant creates. An administrator may create a pod with any id.
"""

from __future__ import annotations

import copy
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.containers import all_containers

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

_IDS = ("runAsUser", "runAsGroup", "fsGroup")


def admissible(pod_spec: dict[str, Any], *clusters: ConnectedCluster) -> dict[str, Any]:
    """Returns the pod spec, or a copy without fixed ids if one of the clusters assigns them."""
    if not any(map(_assigns_ids, clusters)):
        return pod_spec

    pod_spec = copy.deepcopy(pod_spec)
    for owner in (pod_spec, *all_containers(pod_spec)):
        for key in _IDS:
            owner.get("securityContext", {}).pop(key, None)
    return pod_spec


def _assigns_ids(cluster: ConnectedCluster) -> bool:
    return any(
        kind.qualified == "securitycontextconstraints.security.openshift.io"
        for kind in cluster.kinds
    )
