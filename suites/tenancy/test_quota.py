"""Quotas and limits: what a tenant may use in total, and in each object."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy import limits, quota, quota_priorities, quota_usage

test_compute_is_bounded = include(quota.judge_compute)  # TEN-QUO-001
test_objects_are_bounded = include(quota.judge_objects)  # TEN-QUO-002
test_everything_shared_has_a_quota = include(quota.judge_bounded)  # TEN-QUO-003
test_priority_is_bounded = include(quota_priorities.judge_priorities)  # TEN-QUO-004
test_quotas_have_room = include(quota_usage.check_usage)  # TEN-QUO-005
test_bounds_are_out_of_reach = include(quota.judge_write_access)  # TEN-QUO-006
test_defaults_are_filled_in = include(limits.judge_defaults)  # TEN-LIM-001
test_containers_are_bounded = include(limits.judge_containers)  # TEN-LIM-002
test_claims_are_bounded = include(limits.judge_claims)  # TEN-LIM-003
