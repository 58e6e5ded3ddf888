"""What a ResourceQuota counts for a pod, and what it requires of it."""

import pytest

from pytest_k8sha.core.kubernetes.pod_quotas import missing_resource, usage_of

SPEC = {"containers": [{"name": "app", "resources": {"requests": {"cpu": 2}}}]}


def test_a_request_counts_under_both_of_its_names():
    assert usage_of({"spec": SPEC}) == {"count/pods": 1, "pods": 1, "cpu": 2, "requests.cpu": 2}


def test_a_terminated_pod_counts_only_as_an_object():
    assert usage_of({"spec": SPEC, "status": {"phase": "Failed"}}) == {"count/pods": 1}


@pytest.mark.parametrize(
    ("resource", "is_missing"), [("cpu", False), ("limits.cpu", True), ("ephemeral-storage", False)]
)
def test_only_cpu_and_memory_must_be_declared(resource, is_missing):
    assert bool(missing_resource([resource], SPEC)) is is_missing


def test_pod_level_resources_exempt_the_containers():
    assert not missing_resource(["limits.cpu"], SPEC | {"resources": {"limits": {"cpu": 4}}})
