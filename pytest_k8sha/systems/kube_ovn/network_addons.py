"""The kinds of Kube-OVN that can override NetworkPolicies."""

from pytest_k8sha.extension import NetworkAddon, Object, PolicyEffect
from pytest_k8sha.models.network.addons import first_spec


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
