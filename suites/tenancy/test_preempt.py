"""Preemption on a full node."""

from pytest_k8sha.rules.check_index import bundled_test

test_priority_evicts_no_neighbour = bundled_test("TEN-PRI-001")
