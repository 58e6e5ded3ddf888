"""Support for Traefik."""

from pytest_k8sha.extension import Lazy, ReadRule, System

SYSTEM = System(
    "Traefik",
    __name__,
    reads=[ReadRule("traefik.io", ["middlewares"], ["availability"])],
    provides=[
        Lazy("AddOnNamespace", ".add_on_namespaces:ADD_ON_NAMESPACES"),
        Lazy("GracefulShutdown", ".graceful_shutdowns:GRACEFUL_SHUTDOWNS"),
        Lazy("IngressController", ".ingress_controllers:INGRESS_CONTROLLERS"),
        Lazy("PassiveResources", ".passive_resources:PASSIVE_RESOURCES"),
    ],
)
