"""The access matrix of RBAC, and requests that show whether the cluster decides as its own reviews say."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy import access_matrix, bound_subjects, pod_access, public_bindings, secrets

test_no_rights_in_neighbouring_namespaces = include(access_matrix.judge_neighbours)  # TEN-ACC-001
test_no_rights_at_cluster_scope = include(access_matrix.judge_cluster_scope)  # TEN-ACC-002
test_requests_are_decided_as_reviews_say = include(access_matrix.judge_requests)  # TEN-ACC-003
test_neighbours_secrets_are_out_of_reach = include(secrets.judge_neighbours)  # TEN-ACC-004
test_viewers_cannot_read_secrets = include(secrets.judge_viewers)  # TEN-ACC-005
test_mounted_secrets_are_not_reached_by_exec = include(pod_access.judge_own_pods)  # TEN-ACC-006
test_neighbours_pods_are_out_of_reach = include(pod_access.judge_neighbours_pods)  # TEN-ACC-007
test_the_default_account_holds_no_rights = include(access_matrix.judge_default_accounts)  # TEN-ACC-008
test_no_rights_in_the_platforms_namespaces = include(access_matrix.judge_platform)  # TEN-ACC-009
test_only_members_are_bound = include(bound_subjects.judge_members)  # TEN-ACC-010
test_public_subjects_have_only_default_permissions = include(public_bindings.judge_public)  # TEN-ACC-011
