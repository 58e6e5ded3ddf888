"""The objectives of the BIA file: consistent, feasible with the recovery strategies, and met by measurements."""

from pytest_k8sha.rules.check_index import bundled_test

test_promises_fit_together = bundled_test("RST-BIA-001")
test_strategies_suffice = bundled_test("RST-BIA-002")
test_promises_were_kept = bundled_test("RST-BIA-003")
test_availability_was_kept = bundled_test("RST-BIA-004")
