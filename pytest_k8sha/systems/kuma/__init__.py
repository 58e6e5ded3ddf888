"""Support for Kuma."""

from pytest_k8sha.extension import Lazy, ReadRule, System

SYSTEM = System(
    "Kuma",
    __name__,
    reads=[ReadRule("kuma.io", ["meshtrafficpermissions"], ["tenancy"])],
    provides=[
        Lazy("NetworkAddon", ".network_addons:NETWORK_ADDONS"),
        Lazy("SidecarInjector", ".sidecar_injectors:SIDECAR_INJECTORS"),
    ],
)
