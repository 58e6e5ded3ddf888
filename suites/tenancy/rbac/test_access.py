"""The access matrix of RBAC, and requests that show whether the cluster decides as its own reviews say."""

from pytest_k8sha.checks.tenancy.rbac import (
    access_matrix,
    bound_subjects,
    pod_access,
    public_bindings,
    secrets,
)
from pytest_k8sha.core.catalogue.declaration import include

test_no_rights_in_neighbouring_namespaces = include(access_matrix.judge_neighbours)
test_no_rights_at_cluster_scope = include(access_matrix.judge_cluster_scope)
test_real_requests_match_access_reviews = include(access_matrix.judge_requests)
test_neighbours_secrets_are_out_of_reach = include(secrets.judge_neighbours)
test_viewers_cannot_read_secrets = include(secrets.judge_viewers)
test_mounted_secrets_are_not_reached_by_exec = include(pod_access.judge_own_pods)
test_neighbours_pods_are_out_of_reach = include(pod_access.judge_neighbours_pods)
test_the_default_service_account_has_no_permissions = include(access_matrix.judge_default_accounts)
test_no_rights_in_the_platforms_namespaces = include(access_matrix.judge_platform)
test_role_bindings_name_only_members = include(bound_subjects.judge_members)
test_public_subjects_have_only_default_permissions = include(public_bindings.judge_public)
