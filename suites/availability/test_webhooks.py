"""Admission webhooks: whether they respond, and whether writes continue when a replica is lost."""

from pytest_k8sha.rules.check_index import bundled_test

test_webhooks_outlive_a_node = bundled_test("AVL-WBH-001")
test_writes_go_on_without_one_replica = bundled_test("AVL-WBH-002")
