"""Support for RKE2."""

from pytest_k8sha.extension import System

SYSTEM = System("RKE2", __name__)
