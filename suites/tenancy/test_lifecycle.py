"""What tenants see of each other, and how they are created and deleted."""

from pytest_k8sha.rules.check_index import bundled_test

test_tenants_see_only_their_own = bundled_test("TEN-VIS-001")
test_what_is_shared_names_nobody = bundled_test("TEN-VIS-002")
test_neighbours_cannot_be_guessed = bundled_test("TEN-VIS-003")
test_deletion_cascades = bundled_test("TEN-LIF-001")
test_namespaces_are_complete = bundled_test("TEN-LIF-002")
test_tenants_are_complete_before_they_are_ready = bundled_test("TEN-LIF-003")
test_old_names_hold_no_old_rights = bundled_test("TEN-LIF-004")
test_tenants_made_together_do_not_mix = bundled_test("TEN-LIF-005")
