"""Support for NGINX Ingress Controller by F5."""

from pytest_k8sha.extension import IngressSystem, Lazy, System

SYSTEM = System(
    "NGINX Ingress Controller by F5",
    __name__,
    provides=[IngressSystem(controllers=Lazy.part(".ingress_controllers:INGRESS_CONTROLLERS"))],
)
