"""Quotas and limits: what a tenant may use in total, and in each object."""

from pytest_k8sha.checks.tenancy.fair_share import limits, quota, quota_priorities, quota_usage
from pytest_k8sha.core.catalogue.declaration import include

test_cpu_and_memory_quotas_are_enforced = include(quota.judge_compute)
test_object_count_quotas_are_enforced = include(quota.judge_objects)
test_everything_shared_has_a_quota = include(quota.judge_bounded)
test_high_priority_classes_have_a_quota = include(quota_priorities.judge_priorities)
test_no_quota_is_nearly_full = include(quota_usage.check_usage)
test_tenants_cannot_change_their_quotas = include(quota.judge_write_access)
test_default_requests_and_limits_are_applied = include(limits.judge_defaults)
test_container_limit_ranges_are_enforced = include(limits.judge_containers)
test_claim_size_limits_are_enforced = include(limits.judge_claims)
