"""The kinds of Istio that can override NetworkPolicies."""

from pytest_k8sha.extension import NetworkAddon, Object, PolicyEffect
from pytest_k8sha.models.network.addons import first_spec
from pytest_k8sha.systems.istio import mesh_objects, policy_evaluation
from pytest_k8sha.systems.istio.policy_evaluation import ROOT_NAMESPACES


def _is_mesh_wide(obj: Object) -> bool:
    """Returns whether a policy is in a root namespace, and is not meant for a gateway.

    The root namespace usually also holds the policies of the ingress gateway.
    """
    target = [first_spec(obj).get(key) for key in ("selector", "targetRef", "targetRefs")]
    return (
        obj["metadata"].get("namespace") in ROOT_NAMESPACES and "gateway" not in str(target).lower()
    )


_EFFECT = PolicyEffect(
    ("Ingress",), can_allow=False, enforced=mesh_objects.is_enforced, cluster_wide=_is_mesh_wide
)
NETWORK_ADDONS = [
    NetworkAddon(
        "security.istio.io",
        {"AuthorizationPolicy": _EFFECT},
        enforcer=policy_evaluation.read,
        tunnel_port=policy_evaluation.HBONE_PORT,
    )
]
