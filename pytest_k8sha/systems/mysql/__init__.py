"""Support for MySQL."""

from pytest_k8sha.extension import System

SYSTEM = System("MySQL", __name__)
