"""Which pods a ResourceQuota with scopes counts."""

import pytest

from pytest_k8sha.core.kubernetes.quota_scopes import counts_pod

PREFERRED = {
    "preferredDuringSchedulingIgnoredDuringExecution": [
        {"podAffinityTerm": {"namespaceSelector": {}}}
    ]
}


@pytest.mark.parametrize(
    ("scope", "spec"),
    [
        ("Terminating", {"activeDeadlineSeconds": 60}),
        ("NotBestEffort", {"resources": {"limits": {"cpu": 1}}}),
        ("PriorityClass", {"priorityClassName": "high"}),
        ("CrossNamespacePodAffinity", {"affinity": {"podAntiAffinity": PREFERRED}}),
    ],
)
def test_a_quota_counts_only_the_pods_in_its_scope(scope, spec):
    quota = {"spec": {"scopes": [scope]}}

    assert counts_pod(quota, spec)
    assert not counts_pod(quota, {})


@pytest.mark.parametrize(
    ("operator", "expected"),
    [("In", False), ("NotIn", True), ("DoesNotExist", True), ("misspelt", False)],
)
def test_a_pod_without_a_priority_class_matches_only_negative_operators(operator, expected):
    expression = {"scopeName": "PriorityClass", "operator": operator, "values": ["high"]}
    quota = {"spec": {"scopeSelector": {"matchExpressions": [expression]}}}

    assert counts_pod(quota, {}) is expected
