"""A service mesh routes as configured, and does not need its control plane for each request."""

from pytest_k8sha.rules.check_index import bundled_test

test_istio_routes_work = bundled_test("AVL-IST-001")
test_istio_injects_no_faults = bundled_test("AVL-IST-002")
test_shares_match_the_weights = bundled_test("AVL-MSH-001")
test_traffic_outlives_the_control_plane = bundled_test("AVL-MSH-002")
