"""The kinds of Calico that can override NetworkPolicies, and Typha, which passes every change on to its agents."""

from __future__ import annotations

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
        scale_remedy="run two or three replicas of calico-typha, each on its own node; the Tigera operator does so "
        "once the cluster has enough nodes",
        loss_remedy="check that every node reaches port 5473 of every replica, and read the log of calico-node",
    )
    for group in GROUPS
)

NETWORK_ADDONS = [
    NetworkAddon(
        GROUPS[0],
        dict.fromkeys(
            ("NetworkPolicy", "GlobalNetworkPolicy"),
            PolicyEffect(directions=None, enforced=policy_evaluation.is_native),
        ),
        aggregated_group=GROUPS[1],
        ignores=lambda kind: kind.group in GROUPS and kind.kind.startswith("Staged"),
        enforcer=policy_evaluation.read,
        components=TYPHA,
    )
]
