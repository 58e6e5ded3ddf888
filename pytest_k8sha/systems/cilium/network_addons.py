"""The kinds of Cilium that can override NetworkPolicies."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.extension import NetworkAddon, PolicyEffect
from pytest_k8sha.models.network.addons import specs
from pytest_k8sha.systems.cilium import policy_evaluation
from pytest_k8sha.systems.cilium.flow_relays import HUBBLE_RELAY
from pytest_k8sha.systems.cilium.network_components import OPERATOR

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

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
        components=(OPERATOR,),
        flow_relay=HUBBLE_RELAY,
    )
]
