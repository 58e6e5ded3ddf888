"""Support for External Secrets Operator. The linter reads its ``relations.yaml``."""

from pytest_k8sha.extension import System

SYSTEM = System("External Secrets Operator", __name__)
