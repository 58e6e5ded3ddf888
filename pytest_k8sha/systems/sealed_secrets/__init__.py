"""Support for Sealed Secrets, whose keys a rebuild of the cluster needs."""

from pytest_k8sha.extension import ReadRule, System

SYSTEM = System(
    "Sealed Secrets", __name__, reads=[ReadRule("bitnami.com", ["sealedsecrets"], ["restore"])]
)
