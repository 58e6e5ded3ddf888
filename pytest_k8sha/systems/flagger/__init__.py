"""Support for Flagger."""

from pytest_k8sha.extension import System

SYSTEM = System("Flagger", __name__)
