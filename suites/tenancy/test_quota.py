"""Quotas and limits: what a tenant may use in total, and in each object."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.fair_share import limits, quota, quota_priorities, quota_usage

test_compute_is_bounded = include(quota.judge_compute)
test_objects_are_bounded = include(quota.judge_objects)
test_everything_shared_has_a_quota = include(quota.judge_bounded)
test_priority_is_bounded = include(quota_priorities.judge_priorities)
test_quotas_have_room = include(quota_usage.check_usage)
test_bounds_are_out_of_reach = include(quota.judge_write_access)
test_defaults_are_filled_in = include(limits.judge_defaults)
test_containers_are_bounded = include(limits.judge_containers)
test_claims_are_bounded = include(limits.judge_claims)
