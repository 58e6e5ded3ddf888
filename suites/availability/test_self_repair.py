"""Self-healing: the cluster recovers from the loss of a leader, a node or a zone."""

from pytest_k8sha.rules.check_index import bundled_test

test_a_dead_leader_is_replaced = bundled_test("AVL-LDR-002")
test_a_silent_leader_is_replaced = bundled_test("AVL-LDR-003")
test_a_lost_node_is_made_up_for = bundled_test("AVL-NOD-001")
test_a_lost_zone_is_made_up_for = bundled_test("AVL-ZON-001")
