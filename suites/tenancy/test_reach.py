"""Connections into a neighbour's running pods, really opened."""

from pytest_k8sha.rules.check_index import bundled_test

test_running_pods_are_out_of_reach = bundled_test("TEN-RCH-001")
