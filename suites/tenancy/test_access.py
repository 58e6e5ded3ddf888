"""The access matrix of RBAC, and requests that show whether the cluster decides as its own reviews say."""

from pytest_k8sha.rules.check_index import bundled_test

test_no_rights_in_neighbouring_namespaces = bundled_test("TEN-ACC-001")
test_no_rights_at_cluster_scope = bundled_test("TEN-ACC-002")
test_requests_are_decided_as_reviews_say = bundled_test("TEN-ACC-003")
test_neighbours_secrets_are_out_of_reach = bundled_test("TEN-ACC-004")
test_viewers_cannot_read_secrets = bundled_test("TEN-ACC-005")
test_mounted_secrets_are_not_reached_by_exec = bundled_test("TEN-ACC-006")
test_neighbours_pods_are_out_of_reach = bundled_test("TEN-ACC-007")
test_the_default_account_holds_no_rights = bundled_test("TEN-ACC-008")
test_no_rights_in_the_platforms_namespaces = bundled_test("TEN-ACC-009")
test_only_members_are_bound = bundled_test("TEN-ACC-010")
test_public_subjects_have_only_default_permissions = bundled_test("TEN-ACC-011")
