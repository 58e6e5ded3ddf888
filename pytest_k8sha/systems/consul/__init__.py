"""Support for Consul."""

from pytest_k8sha.extension import AddOn, ReadRule, SidecarInjector, System

GROUP = "consul.hashicorp.com"
API_VERSION = f"{GROUP}/v1alpha1"
_INJECTOR = SidecarInjector("consul-dataplane", opt_out=(f"{GROUP}/connect-inject", "false"))

SYSTEM = System(
    "Consul",
    __name__,
    reads=[
        ReadRule(GROUP, ["serviceintentions"], ["tenancy"]),
        ReadRule(GROUP, ["*"], ["failover"]),
    ],
    provides=[AddOn(sidecar_injectors=[_INJECTOR])],
)
