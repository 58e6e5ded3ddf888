"""Support for RabbitMQ. The linter reads its ``relations.yaml``."""

from pytest_k8sha.extension import System

SYSTEM = System("RabbitMQ", __name__)
