"""What tenants see of each other, and how they are created and deleted."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.provisioning import creation, lifecycle
from pytest_k8sha.suites.tenancy.rbac import visibility

test_tenants_see_only_their_own = include(visibility.judge_visibility)
test_what_is_shared_names_nobody = include(visibility.judge_shared)
test_neighbours_cannot_be_guessed = include(visibility.judge_existence)
test_deletion_cascades = include(lifecycle.judge_cascade)
test_namespaces_are_complete = include(lifecycle.judge_complete)
test_tenants_are_complete_before_they_are_ready = include(creation.judge_ready)
test_old_names_hold_no_old_rights = include(creation.judge_old_rights)
test_tenants_made_together_do_not_mix = include(creation.judge_concurrent_creation)
