"""The kinds of Antrea that can override NetworkPolicies."""

from pytest_k8sha.extension import NetworkAddon, PolicyEffect

_INTERNAL_GROUP = "controlplane.antrea.io"
"""Holds Antrea's internal copy of all policies."""
_KINDS = dict.fromkeys(("NetworkPolicy", "ClusterNetworkPolicy"), PolicyEffect(directions=None))

NETWORK_ADDONS = [
    NetworkAddon("crd.antrea.io", _KINDS, ignores=lambda kind: kind.group == _INTERNAL_GROUP)
]
