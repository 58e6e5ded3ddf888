"""Support for MongoDB."""

from pytest_k8sha.extension import System

SYSTEM = System("MongoDB", __name__)
