"""The cluster DNS: the placement of its pods, and whether queries succeed when a pod or a node is lost."""

from pytest_k8sha.rules.check_index import bundled_test

test_names_are_served_on_two_nodes = bundled_test("AVL-DNS-001")
test_names_are_found_without_one_pod = bundled_test("AVL-DNS-002")
test_names_are_found_without_one_node = bundled_test("AVL-DNS-003")
