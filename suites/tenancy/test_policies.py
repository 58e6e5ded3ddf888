"""Admission policies refuse violations on create and on update, and the refusal names the policy."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.admission import admission_policies, exemptions, failure_policy

test_labels_are_required = include(admission_policies.check_labels)
test_registries_are_allowed_by_name = include(admission_policies.check_registries)
test_privileged_workloads_are_refused = include(admission_policies.check_privileged)
test_updates_are_judged_as_well = include(admission_policies.judge_update)
test_what_cannot_be_judged_is_refused = include(failure_policy.judge_failures)
test_no_label_exempts = include(exemptions.judge_exemptions)
test_policies_match_updates = include(admission_policies.judge_operations)
