"""Support for ingress-nginx."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "ingress-nginx",
    __name__,
    provides=[
        Lazy("AddOnNamespace", ".add_on_namespaces:ADD_ON_NAMESPACES"),
        Lazy("GracefulShutdown", ".graceful_shutdowns:GRACEFUL_SHUTDOWNS"),
        Lazy("IngressController", ".ingress_controllers:INGRESS_CONTROLLERS"),
    ],
)
