"""Admission policies refuse violations on create and on update, and the refusal names the policy."""

from pytest_k8sha.checks.tenancy.admission import admission_policies, exemptions, failure_policy
from pytest_k8sha.core.catalogue.declaration import include

test_labels_are_required = include(admission_policies.check_labels)
test_only_allowed_registries_are_admitted = include(admission_policies.check_registries)
test_privileged_workloads_are_refused = include(admission_policies.check_privileged)
test_updates_that_violate_a_policy_are_refused = include(admission_policies.judge_update)
test_admission_fails_closed = include(failure_policy.judge_failures)
test_tenants_cannot_bypass_a_policy_with_a_label = include(exemptions.judge_exemptions)
test_policies_match_updates = include(admission_policies.judge_operations)
