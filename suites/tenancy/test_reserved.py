"""Nodes that are reserved for the platform."""

from pytest_k8sha.rules.check_index import bundled_test

test_reserved_nodes_stay_reserved = bundled_test("TEN-NOD-001")
