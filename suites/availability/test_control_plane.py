"""The control plane: each API server individually, and leader election. Read-only."""

from pytest_k8sha.rules.check_index import bundled_test

test_each_api_server_is_healthy = bundled_test("AVL-API-001")
test_each_api_server_has_a_fresh_lease = bundled_test("AVL-API-002")
test_three_api_servers = bundled_test("AVL-API-003")
test_leaders_are_elected = bundled_test("AVL-LDR-001")
