"""Incident response workflows."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.systems.argo_workflows import checks

test_workflows_can_start = include(checks.check_workflows)  # RST-WFL-001
