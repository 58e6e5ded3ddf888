"""The rules, monitors and servers of the Prometheus Operator. Read-only."""

from pytest_k8sha.rules.check_index import bundled_test

test_rules_can_fire = bundled_test("AVL-PRM-001")
test_rules_and_monitors_are_loaded = bundled_test("AVL-PRM-002")
test_prometheus_is_redundant = bundled_test("AVL-PRM-003")
test_prometheus_is_available = bundled_test("AVL-PRM-004")
