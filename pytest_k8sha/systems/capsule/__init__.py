"""Support for Capsule."""

from pytest_k8sha.extension import Lazy, ReadRule, System

GROUP = "capsule.clastix.io"
API_VERSION = f"{GROUP}/v1beta2"

SYSTEM = System(
    "Capsule",
    __name__,
    reads=[ReadRule(GROUP, ["capsuleconfigurations", "globaltenantresources", "tenants"], ["tenancy"])],
    provides=[
        Lazy("AddOnNamespace", ".add_on_namespaces:ADD_ON_NAMESPACES"),
        Lazy("BackgroundDeletion", ".background_deletions:BACKGROUND_DELETIONS"),
        Lazy("Check", ".checks:CHECKS"),
        Lazy("DeploymentTool", ".deployment_tools:DEPLOYMENT_TOOLS"),
        Lazy("LintRules", ".lint_rules:LINT_RULES"),
        Lazy("NamespaceManager", ".namespace_managers:NAMESPACE_MANAGERS"),
        Lazy("TenancyModel", ".tenancy_models:TENANCY_MODELS"),
    ],
)
