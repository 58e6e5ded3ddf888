"""Quotas and limits: what a tenant may use in total, and in each object."""

from pytest_k8sha.rules.check_index import bundled_test

test_compute_is_bounded = bundled_test("TEN-QUO-001")
test_objects_are_bounded = bundled_test("TEN-QUO-002")
test_everything_shared_has_a_quota = bundled_test("TEN-QUO-003")
test_priority_is_bounded = bundled_test("TEN-QUO-004")
test_quotas_have_room = bundled_test("TEN-QUO-005")
test_bounds_are_out_of_reach = bundled_test("TEN-QUO-006")
test_defaults_are_filled_in = bundled_test("TEN-LIM-001")
test_containers_are_bounded = bundled_test("TEN-LIM-002")
test_claims_are_bounded = bundled_test("TEN-LIM-003")
