"""Data that a tenant leaves on a volume."""

from pytest_k8sha.rules.check_index import bundled_test

test_volumes_come_clean = bundled_test("TEN-VOL-001")
