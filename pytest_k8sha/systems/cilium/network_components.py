"""Cilium's operator, and how to find its leader."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.extension import NetworkComponent, name_of, value_at

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Object

LEASE = "cilium-operator-resource-lock"


def holder_among(identity: str, pods: Sequence[Object]) -> Object | None:
    """Returns the pod that holds a Lease under this identity; None unless exactly one pod fits.

    The identity is a host name with a random suffix. On the host network, that is the name of the node, with or
    without its domain.
    """
    host = identity.rpartition("-")[0]
    matches = [pod for pod in pods if _host_name(pod) == host]
    if not matches:
        without_domain = host.partition(".")[0]
        matches = [pod for pod in pods if _host_name(pod).partition(".")[0] == without_domain]

    return matches[0] if host and len(matches) == 1 else None


def _host_name(pod: Object) -> str:
    if pod["spec"].get("hostNetwork"):
        return str(pod["spec"].get("nodeName", ""))
    return name_of(pod)


def _leader(cluster: ConnectedCluster, pods: Sequence[Object]) -> Object | None:
    lease = cluster.resource("coordination.k8s.io/v1", "Lease").find(
        LEASE, pods[0]["metadata"]["namespace"]
    )
    return holder_among(value_at(lease, "spec.holderIdentity") or "", pods)


OPERATOR = NetworkComponent(
    name="Cilium operator",
    api_group="cilium.io",
    labels={"name": "cilium-operator"},
    container="cilium-operator",
    leader=_leader,
    scale_remedy="set the Helm value operator.replicas to 2 or more, and keep the chart's anti-affinity",
    loss_remedy="read the log of the other replicas, and remove any leader-election-* setting from cilium-config",
)
