"""Support for k3s."""

from pytest_k8sha.extension import System

SYSTEM = System("k3s", __name__)
