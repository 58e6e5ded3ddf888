"""The load balancer in front of the API servers."""

from pytest_k8sha.rules.check_index import bundled_test

test_haproxy_configuration = bundled_test("AVL-HAP-001")
test_keepalived_configuration = bundled_test("AVL-KPL-001")
test_one_holder = bundled_test("AVL-VIP-001")
test_address_moves = bundled_test("AVL-VIP-002")
