"""Whether a container that has ended is a failure, and whether the chart or the cluster is its cause."""

import pytest

from pytest_k8sha.systems.helm.releases.containers import inspector
from pytest_k8sha.systems.helm.releases.containers.container import Container

LIMIT = {"resources": {"limits": {"memory": "64Mi"}}}


@pytest.mark.parametrize(
    ("of_pod", "of_container", "depends_on_cluster"),
    [({}, {}, True), ({}, LIMIT, False), (LIMIT, {}, False)],
)
def test_the_node_causes_an_oom_kill_only_without_any_limit(
    of_pod, of_container, depends_on_cluster
):
    spec = {"name": "app", **of_container}
    pod = {"metadata": {"name": "web-0"}, "spec": {"containers": [spec], **of_pod}}
    container = Container(workload=None, pod=pod, spec=spec, status={})

    assert inspector._out_of_memory(container).depends_on_cluster is depends_on_cluster


@pytest.mark.parametrize(
    ("fields", "has_completed"), [({}, True), ({"restartPolicy": "Always"}, False)]
)
def test_a_native_sidecar_is_not_meant_to_end(fields, has_completed):
    spec = {"name": "init", **fields}
    pod = {"spec": {"restartPolicy": "Always", "containers": [], "initContainers": [spec]}}
    status = {"state": {"terminated": {"exitCode": 0}}}

    assert (
        Container(workload=None, pod=pod, spec=spec, status=status).has_completed is has_completed
    )
