"""Workloads that are broken before any fault is injected. Read-only; this file runs first."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.availability import broken_workloads, unhealthy_objects

test_workloads_run = include(broken_workloads.check_workloads_run)
test_no_object_reports_a_failure = include(unhealthy_objects.check_status)
test_no_warning_recurs = include(unhealthy_objects.check_events)
