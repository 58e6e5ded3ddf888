"""What tenants see of each other, and how they are created and deleted."""

from pytest_k8sha.checks.tenancy.provisioning import creation, lifecycle
from pytest_k8sha.checks.tenancy.rbac import visibility
from pytest_k8sha.core.catalogue.declaration import include

test_tenants_see_no_objects_of_others = include(visibility.judge_visibility)
test_shared_objects_name_no_other_tenant = include(visibility.judge_shared)
test_a_denial_does_not_reveal_other_tenants = include(visibility.judge_existence)
test_deletion_cascades = include(lifecycle.judge_cascade)
test_each_namespace_has_quota_limits_bindings_and_policy = include(lifecycle.judge_complete)
test_tenants_are_complete_before_they_are_ready = include(creation.judge_ready)
test_a_recreated_tenant_inherits_no_permissions = include(creation.judge_old_rights)
test_concurrently_created_tenants_stay_separate = include(creation.judge_concurrent_creation)
