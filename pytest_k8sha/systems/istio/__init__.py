"""Support for Istio."""

from pytest_k8sha.extension import Lazy, ReadRule, System

_ROUTING = ["destinationrules", "gateways", "serviceentries", "virtualservices", "workloadentries"]

SYSTEM = System(
    "Istio",
    __name__,
    reads=[
        ReadRule(
            "security.istio.io", ["authorizationpolicies", "peerauthentications", "requestauthentications"], ["tenancy"]
        ),
        ReadRule("admissionregistration.k8s.io", ["mutatingwebhookconfigurations"], ["tenancy", "failover"]),
        ReadRule("networking.istio.io", _ROUTING, ["availability"]),
        ReadRule("networking.istio.io", ["destinationrules", "gateways"], ["failover"]),
    ],
    namespaces=["istio-system"],
    provides=[
        Lazy("AddOnNamespace", ".add_on_namespaces:ADD_ON_NAMESPACES"),
        Lazy("Check", ".checks:CHECKS"),
        Lazy("FileKind", ".file_kinds:FILE_KINDS"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("NetworkAddon", ".network_addons:NETWORK_ADDONS"),
        Lazy("PassiveResources", ".passive_resources:PASSIVE_RESOURCES"),
        Lazy("ReadinessRule", ".readiness_rules:READINESS_RULES"),
        Lazy("ResourceFields", ".resource_fields:RESOURCE_FIELDS"),
        Lazy("ServiceMesh", ".service_meshes:SERVICE_MESHES"),
        Lazy("SidecarInjector", ".sidecar_injectors:SIDECAR_INJECTORS"),
    ],
)
