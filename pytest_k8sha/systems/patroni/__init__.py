"""Support for Patroni."""

from pytest_k8sha.extension import System

SYSTEM = System("Patroni", __name__)
