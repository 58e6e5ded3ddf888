"""The kinds of Linkerd that can override NetworkPolicies."""

from pytest_k8sha.extension import NetworkAddon
from pytest_k8sha.models.network.addons import MESH
from pytest_k8sha.systems.linkerd import policy_evaluation

_KINDS = dict.fromkeys(("Server", "ServerAuthorization", "AuthorizationPolicy"), MESH)

NETWORK_ADDONS = [
    NetworkAddon(
        "policy.linkerd.io",
        _KINDS,
        enforcer=policy_evaluation.read,
        tunnel_port=policy_evaluation.PROXY_PORT,
    )
]
