"""The kinds of Kube-OVN that can override NetworkPolicies."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pytest_k8sha.extension import NetworkAddon, PolicyEffect
from pytest_k8sha.rules.tenancy.network.addons import first_spec


def _subnet_filters(obj: Mapping[str, Any]) -> bool:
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
