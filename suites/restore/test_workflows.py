"""Incident response workflows."""

from pytest_k8sha.rules.check_index import bundled_test

test_workflows_can_start = bundled_test("RST-WFL-001")
