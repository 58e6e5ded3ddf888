"""Whether the chart or the cluster is the cause of a container that is OOM-killed."""

import pytest

from pytest_k8sha.systems.helm.releases.containers import inspector
from pytest_k8sha.systems.helm.releases.containers.container import Container

LIMIT = {"resources": {"limits": {"memory": "64Mi"}}}


@pytest.mark.parametrize(
    ("of_pod", "of_container", "depends_on_cluster"),
    [({}, {}, True), ({}, LIMIT, False), (LIMIT, {}, False)],
)
def test_the_node_is_the_cause_only_without_any_limit(of_pod, of_container, depends_on_cluster):
    spec = {"name": "app", **of_container}
    pod = {"metadata": {"name": "web-0"}, "spec": {"containers": [spec], **of_pod}}
    container = Container(workload=None, pod=pod, spec=spec, status={})

    assert inspector._out_of_memory(container).depends_on_cluster is depends_on_cluster
