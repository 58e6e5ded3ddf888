"""No user of a tenant can take over a namespace, or the traffic of another tenant's service."""

from pytest_k8sha.rules.check_index import bundled_test

test_namespace_labels_are_out_of_reach = bundled_test("TEN-NSP-001")
test_namespace_lifecycle_is_out_of_reach = bundled_test("TEN-NSP-002")
test_endpoints_are_out_of_reach = bundled_test("TEN-HIJ-001")
test_endpoint_slices_are_out_of_reach = bundled_test("TEN-HIJ-002")
test_no_external_ips = bundled_test("TEN-HIJ-003")
test_no_external_names_inside = bundled_test("TEN-HIJ-004")
test_no_foreign_hosts = bundled_test("TEN-HIJ-005")
test_no_openings = bundled_test("TEN-HIJ-006")
