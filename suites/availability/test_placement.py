"""Replicas: how many, where they are meant to run, and where they run. Read-only."""

from pytest_k8sha.rules.check_index import bundled_test

test_more_than_one_replica = bundled_test("AVL-WRK-001")
test_three_replicas = bundled_test("AVL-WRK-002")
test_spread_is_asked_for = bundled_test("AVL-SPR-001")
test_lost_replicas_can_be_replaced = bundled_test("AVL-SPR-002")
test_replicas_are_apart = bundled_test("AVL-PLC-001")
test_a_lost_node_or_zone_is_survived = bundled_test("AVL-PLC-002")
