"""Differences between the clusters of a fleet. Read-only."""

from pytest_k8sha.rules.check_index import bundled_test

test_drift = bundled_test("FLT-DRF-001")
