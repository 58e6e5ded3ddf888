"""The kinds of Calico that can override NetworkPolicies, and Typha, which passes every change on to its agents."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pytest_k8sha.extension import NetworkAddon, NetworkComponent, PolicyEffect
from pytest_k8sha.systems.calico import policy_evaluation

GROUPS = policy_evaluation.GROUPS
"""The CRDs and Calico's own API server serve the same objects. Without the CRDs, Calico stores its policies in etcd,
and only its API server has them."""

TYPHA = tuple(
    NetworkComponent(
        name="Typha",
        api_group=group,
        labels={"k8s-app": "calico-typha"},
        container="calico-typha",
        scale_remedy="run three replicas of calico-typha, and fewer than the cluster has nodes; the Tigera operator "
        "does so once the cluster has enough nodes",
        loss_remedy="check that every node reaches port 5473 of every replica, and read the log of calico-node",
    )
    for group in GROUPS
)


def _is_native(obj: Mapping[str, Any]) -> bool:
    """Calico also lists Kubernetes NetworkPolicies, with a name prefix."""
    return not obj["metadata"]["name"].startswith(policy_evaluation.MIRRORED)


NETWORK_ADDONS = [
    NetworkAddon(
        GROUPS[0],
        dict.fromkeys(("NetworkPolicy", "GlobalNetworkPolicy"), PolicyEffect(directions=None, enforced=_is_native)),
        aggregated_group=GROUPS[1],
        ignores=lambda kind: kind.group in GROUPS and kind.kind.startswith("Staged"),
        enforcer=policy_evaluation.read,
        components=TYPHA,
    )
]
