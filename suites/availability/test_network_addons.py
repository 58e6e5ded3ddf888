"""The network add-on: its settings, its replicas, and what happens when one of them is lost."""

from pytest_k8sha.rules.check_index import bundled_test

test_cilium_can_start = bundled_test("AVL-CIL-001")
test_cilium_serves_every_node = bundled_test("AVL-CIL-002")
test_calico_has_addresses_and_routes = bundled_test("AVL-CAL-001")
test_calico_is_healthy = bundled_test("AVL-CAL-002")
test_components_are_replicated = bundled_test("AVL-CNI-003")
test_the_network_changes_without_a_replica = bundled_test("AVL-CNI-001")
test_the_relay_regains_its_peers = bundled_test("AVL-CNI-002")
