"""Support for HAProxy Kubernetes Ingress Controller."""

from pytest_k8sha.extension import IngressSystem, Lazy, System

SYSTEM = System(
    "HAProxy Kubernetes Ingress Controller",
    __name__,
    provides=[IngressSystem(controllers=Lazy.part(".ingress_controllers:INGRESS_CONTROLLERS"))],
)
