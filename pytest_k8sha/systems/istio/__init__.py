"""Support for Istio."""

from pytest_k8sha.extension import (
    AddOn,
    LintSupport,
    PassiveResources,
    ReadinessRule,
    ReadRule,
    SidecarInjector,
    System,
)

_POLICIES = ["authorizationpolicies", "peerauthentications", "requestauthentications"]
_ROUTING = ["destinationrules", "gateways", "serviceentries", "virtualservices", "workloadentries"]

INJECTED_IMAGE = "auto"
"""The image of a container that Istio's webhook completes when a pod is created."""

_INJECTOR = SidecarInjector(
    "istio-proxy",
    placeholder_image=INJECTED_IMAGE,
    shutdown="Istio's proxy drains by its terminationDrainDuration",
    opt_out=("sidecar.istio.io/inject", "false"),
)
_READINESS_RULES = [
    ReadinessRule(
        "networking.istio.io",
        ["VirtualService", "DestinationRule", "Gateway", "ServiceEntry", "Sidecar", "EnvoyFilter"],
    ),
    ReadinessRule(
        "security.istio.io", ["AuthorizationPolicy", "PeerAuthentication", "RequestAuthentication"]
    ),
]

SYSTEM = System(
    "Istio",
    __name__,
    reads=[
        ReadRule("security.istio.io", _POLICIES, ["tenancy"]),
        ReadRule(
            "admissionregistration.k8s.io",
            ["mutatingwebhookconfigurations"],
            ["tenancy", "failover"],
        ),
        ReadRule("networking.istio.io", _ROUTING, ["availability"]),
        ReadRule("networking.istio.io", ["destinationrules", "gateways"], ["failover"]),
    ],
    namespaces=["istio-system"],
    provides=[
        AddOn(
            namespaces=["istio-*"], readiness_rules=_READINESS_RULES, sidecar_injectors=[_INJECTOR]
        ),
        LintSupport(
            passive_resources=[PassiveResources(api_groups=("istio.io",))],
            file_kinds=[("install.istio.io", "IstioOperator")],
            described_groups=["networking.istio.io", "security.istio.io"],
        ),
    ],
)
