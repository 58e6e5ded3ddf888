"""A service mesh moves traffic between its clusters."""

from pytest_k8sha.rules.check_index import bundled_test

test_istio_can_fail_over = bundled_test("FLT-IST-001")
test_istio_gateways_forward = bundled_test("FLT-IST-002")
test_traffic_moves_to_another_cluster = bundled_test("FLT-MSH-001")
