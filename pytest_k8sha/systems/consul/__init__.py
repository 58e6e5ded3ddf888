"""Support for Consul."""

from pytest_k8sha.extension import Lazy, ReadRule, System

GROUP = "consul.hashicorp.com"
API_VERSION = f"{GROUP}/v1alpha1"

SYSTEM = System(
    "Consul",
    __name__,
    reads=[ReadRule(GROUP, ["serviceintentions"], ["tenancy"]), ReadRule(GROUP, ["*"], ["failover"])],
    provides=[
        Lazy("Check", ".checks:CHECKS"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("NetworkAddon", ".network_addons:NETWORK_ADDONS"),
        Lazy("ServiceMesh", ".service_meshes:SERVICE_MESHES"),
        Lazy("SidecarInjector", ".sidecar_injectors:SIDECAR_INJECTORS"),
    ],
)
