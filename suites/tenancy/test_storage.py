"""Storage, as far as the API decides: tenants create no volumes, and no claim gets another owner's data."""

from pytest_k8sha.rules.check_index import bundled_test

test_nobody_makes_volumes = bundled_test("TEN-STO-001")
test_no_claim_by_name = bundled_test("TEN-STO-002")
test_no_data_of_neighbours = bundled_test("TEN-STO-003")
