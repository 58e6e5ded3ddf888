"""The kinds of Kube-OVN that can override NetworkPolicies."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.extension import NetworkAddon, PolicyEffect
from pytest_k8sha.models.network.addons import first_spec

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object


def _subnet_filters(obj: Object) -> bool:
    spec = first_spec(obj)
    return bool(spec.get("private") or spec.get("acls")) or spec.get("vpc") not in {
        None,
        "",
        "ovn-cluster",
    }


NETWORK_ADDONS = [
    NetworkAddon(
        "kubeovn.io",
        {"Subnet": PolicyEffect(enforced=_subnet_filters), "SecurityGroup": PolicyEffect()},
    )
]
