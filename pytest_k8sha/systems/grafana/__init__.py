"""Support for Grafana."""

from pytest_k8sha.extension import System

SYSTEM = System("Grafana", __name__)
