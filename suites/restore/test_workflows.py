"""Incident response workflows."""

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.argo_workflows import checks as argo_workflows

test_workflows_can_start = include(argo_workflows.check_workflows)
