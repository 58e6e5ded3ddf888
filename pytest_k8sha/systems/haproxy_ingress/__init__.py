"""Support for HAProxy Kubernetes Ingress Controller."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "HAProxy Kubernetes Ingress Controller",
    __name__,
    provides=[Lazy("IngressController", ".ingress_controllers:INGRESS_CONTROLLERS")],
)
