"""Support for NGINX Ingress Controller by F5."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "NGINX Ingress Controller by F5",
    __name__,
    provides=[Lazy("IngressController", ".ingress_controllers:INGRESS_CONTROLLERS")],
)
