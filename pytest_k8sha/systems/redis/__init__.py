"""Support for Redis and Valkey."""

from pytest_k8sha.extension import System

SYSTEM = System("Redis", __name__)
