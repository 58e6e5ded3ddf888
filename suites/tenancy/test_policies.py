"""Admission policies refuse violations on create and on update, and the refusal names the policy."""

from pytest_k8sha.rules.check_index import bundled_test

test_labels_are_required = bundled_test("TEN-POL-001")
test_registries_are_allowed_by_name = bundled_test("TEN-POL-002")
test_privileged_workloads_are_refused = bundled_test("TEN-POL-003")
test_updates_are_judged_as_well = bundled_test("TEN-POL-004")
test_what_cannot_be_judged_is_refused = bundled_test("TEN-POL-005")
test_no_label_exempts = bundled_test("TEN-POL-006")
test_policies_match_updates = bundled_test("TEN-POL-007")
