"""Each way to request two CPUs counts as two CPUs."""

from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.availability.workloads.disruptions import surge
from pytest_k8sha.models.fleet.cluster_status import look
from pytest_k8sha.models.tenants.resource_usage import usage
from pytest_k8sha.systems.karpenter.node_autoscalers import NodePool
from tests.unit.checks.availability.test_fixes import cluster as inventory_of
from tests.unit.checks.availability.test_fixes import quota, web
from tests.unit.models.fleet.test_cluster_status import asked

ONE = {"resources": {"requests": {"cpu": "1"}}}
TWO = {"resources": {"requests": {"cpu": "2000m"}}}
SPECS = {
    "request": {"containers": [TWO]},
    "limit": {"containers": [{"resources": {"limits": {"cpu": 2}}}]},
    "sidecar": {"containers": [ONE], "initContainers": [ONE | {"restartPolicy": "Always"}]},
    "init container": {"containers": [ONE], "initContainers": [TWO]},
    "pod level": {"containers": [{}], **TWO},
    "overhead": {"containers": [ONE], "overhead": {"cpu": "1"}},
}

pytestmark = pytest.mark.parametrize("spec", SPECS.values(), ids=SPECS)


def test_in_the_cost_of_a_tenant(spec):
    def current(_version, kind, _namespace):
        return [{"spec": spec}] if kind == "Pod" else []

    cluster = SimpleNamespace(snapshot=SimpleNamespace(current=current))
    tenant = SimpleNamespace(namespaces=["shop"])

    assert usage.amounts(cluster, tenant)["cpu"] == 2


@pytest.mark.parametrize(("limit", "is_full"), [("1", True), ("2", False)])
def test_against_the_limit_of_a_node_pool(spec, limit, is_full):
    pool = NodePool({"metadata": {"name": "main"}, "spec": {"limits": {"cpu": limit}}})
    assert bool(pool.refusal(spec)) is is_full


def test_in_the_status_of_a_cluster(spec, tmp_path):
    node = {"metadata": {"name": "n"}, "status": {"allocatable": {"cpu": "4"}}}
    answers = {
        "/api/v1/nodes": (200, {"items": [node]}),
        "/api/v1/pods": (200, {"items": [{"metadata": {"name": "p"}, "spec": spec}]}),
    }
    with asked(tmp_path, answers) as cluster:
        assert look(cluster, 20).share == {"cpu": 0.5}


@pytest.mark.parametrize(("hard", "is_full"), [("7", True), ("8", False)])
def test_against_the_quota_for_a_surge_pod(spec, hard, is_full):
    workload = web(spec)
    inventory = inventory_of(workload, quota({"requests.cpu": hard}, {"requests.cpu": "6"}))
    assert any(surge.quotas(inventory, workload, 0)) is is_full
