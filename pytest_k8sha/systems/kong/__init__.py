"""Support for Kong."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "Kong",
    __name__,
    provides=[
        Lazy("GracefulShutdown", ".graceful_shutdowns:GRACEFUL_SHUTDOWNS"),
        Lazy("IngressController", ".ingress_controllers:INGRESS_CONTROLLERS"),
    ],
)
