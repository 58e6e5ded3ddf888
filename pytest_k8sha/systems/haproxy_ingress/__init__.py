"""Support for HAProxy Kubernetes Ingress Controller."""

from pytest_k8sha.extension import System

SYSTEM = System("HAProxy Kubernetes Ingress Controller", __name__)
