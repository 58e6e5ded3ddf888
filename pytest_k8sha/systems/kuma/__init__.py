"""Support for Kuma."""

from pytest_k8sha.extension import AddOn, ReadRule, SidecarInjector, System

SYSTEM = System(
    "Kuma",
    __name__,
    reads=[ReadRule("kuma.io", ["meshtrafficpermissions"], ["tenancy"])],
    provides=[
        AddOn(
            sidecar_injectors=[
                SidecarInjector("kuma-sidecar", opt_out=("kuma.io/sidecar-injection", "disabled"))
            ]
        )
    ],
)
