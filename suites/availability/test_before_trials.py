"""Workloads that are broken before any fault is injected. Read-only; this file's name sorts before the trials."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.availability import broken_workloads

test_workloads_run = include(broken_workloads.check_workloads_run)  # AVL-RUN-001
