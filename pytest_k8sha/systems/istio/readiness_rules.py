"""The kinds of Istio that are ready as soon as they exist."""

from pytest_k8sha.clusters.verbs.custom_readiness import ReadinessRule

READINESS_RULES = [
    ReadinessRule(
        "networking.istio.io",
        ["VirtualService", "DestinationRule", "Gateway", "ServiceEntry", "Sidecar", "EnvoyFilter"],
    ),
    ReadinessRule("security.istio.io", ["AuthorizationPolicy", "PeerAuthentication", "RequestAuthentication"]),
]
