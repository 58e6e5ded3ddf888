"""What a pod requests, and what it is limited to."""

import pytest

from pytest_k8sha.core.kubernetes.pod_resources import (
    container_limit,
    is_best_effort,
    limits,
    requests,
    written_quantities,
)


def cpu(**fields):
    return {"resources": {field: {"cpu": value} for field, value in fields.items()}}


SIDECAR = cpu(requests=1) | {"restartPolicy": "Always"}


@pytest.mark.parametrize(("written", "expected"), [(None, 2), (0, 0), ("${CPU}", "${CPU}")])
def test_only_a_missing_request_defaults_to_the_limit(written, expected):
    assert written_quantities(cpu(requests=written, limits=2), "requests") == {"cpu": expected}


@pytest.mark.parametrize(
    ("init_containers", "expected"),
    [([SIDECAR, cpu(requests=4)], 5), ([cpu(requests=4), SIDECAR], 4)],
)
def test_an_init_container_runs_next_to_earlier_sidecars(init_containers, expected):
    spec = {"initContainers": init_containers, "containers": [cpu(requests=1)]}

    assert requests(spec) == {"cpu": expected}


@pytest.mark.parametrize(("pod_level", "expected"), [(cpu(requests=4), 4), (cpu(limits=4), 1)])
def test_only_a_pod_level_request_replaces_those_of_the_containers(pod_level, expected):
    assert requests({"containers": [cpu(requests=1)], **pod_level}) == {"cpu": expected}


def test_overhead_does_not_create_a_limit():
    spec = {"containers": [cpu(limits=1)], "overhead": {"cpu": 1, "memory": "1Gi"}}

    assert limits(spec) == {"cpu": 2}


@pytest.mark.parametrize(("container", "expected"), [(cpu(limits=1), 1), ({}, 4)])
def test_a_container_without_a_limit_has_that_of_its_pod(container, expected):
    assert container_limit(cpu(limits=4), container, "cpu") == expected


@pytest.mark.parametrize(
    ("container", "expected"),
    [({}, True), (cpu(requests="0"), True), (cpu(requests=0, limits=1), False)],
)
def test_a_best_effort_pod_has_no_amount_above_zero(container, expected):
    assert is_best_effort({"initContainers": [container]}) is expected
