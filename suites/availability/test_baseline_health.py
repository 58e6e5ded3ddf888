"""Workloads that are broken before any fault is injected. Read-only; this file runs first."""

from pytest_k8sha.checks.availability import broken_workloads, unhealthy_objects
from pytest_k8sha.core.catalogue.declaration import include

test_workloads_run = include(broken_workloads.check_workloads_run)
test_no_object_reports_a_failure = include(unhealthy_objects.check_status)
test_no_warning_recurs = include(unhealthy_objects.check_events)
