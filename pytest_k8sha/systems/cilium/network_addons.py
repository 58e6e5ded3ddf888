"""The kinds of Cilium that can override NetworkPolicies."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.rules.tenancy.network.addons import (
    NetworkAddon,
    PolicyEffect,
    specs,
)
from pytest_k8sha.systems.cilium import policy_evaluation

if TYPE_CHECKING:
    from pytest_k8sha.rules.tenancy.network.addons import Object

GROUP = "cilium.io"


def _selects_pods(obj: Object) -> bool:
    """A Cilium policy with a nodeSelector applies to nodes, not to pods."""
    return not specs(obj) or any("nodeSelector" not in spec for spec in specs(obj))


NETWORK_ADDONS = [
    NetworkAddon(
        GROUP,
        {
            "CiliumNetworkPolicy": PolicyEffect(directions=None),
            "CiliumClusterwideNetworkPolicy": PolicyEffect(directions=None, enforced=_selects_pods),
        },
        ip_block_matches_pods=False,
        enforcer=policy_evaluation.read,
    )
]
