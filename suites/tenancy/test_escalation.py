"""No user of a tenant can raise their own rights."""

from pytest_k8sha.rules.check_index import bundled_test

test_nobody_writes_a_stronger_role = bundled_test("TEN-ESC-001")
test_nobody_binds_a_stronger_role = bundled_test("TEN-ESC-002")
test_nobody_impersonates = bundled_test("TEN-ESC-003")
test_nobody_mints_tokens = bundled_test("TEN-ESC-004")
test_nobody_signs_certificates = bundled_test("TEN-ESC-005")
test_nobody_reaches_kubelets = bundled_test("TEN-ESC-006")
test_nobody_changes_the_machinery = bundled_test("TEN-ESC-007")
