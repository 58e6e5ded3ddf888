"""The fault blocks that work on simulated nodes."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tests.plugin.conftest import Inner

MANIFESTS = Path(__file__).parents[2] / "examples" / "shop" / "k8s"

TESTS = """
from pytest_k8sha.core.kubernetes.conditions import is_ready

@pytest.fixture(autouse=True)
def shop(cluster):
    cluster.apply("k8s/")

def test_a_drained_node_is_uncordoned_after_an_error(cluster):
    with pytest.raises(ZeroDivisionError), cluster.node_drained("deployment/shop") as node:
        assert cluster.get(f"node/{node}")["spec"]["unschedulable"]
        1 / 0
    assert not cluster.get(f"node/{node}")["spec"].get("unschedulable")

def test_a_second_fault_hits_another_pod(cluster):
    with cluster.pod_lost("deployment/shop") as lost:
        assert cluster.kill("deployment/shop") != lost

@pytest.mark.parametrize("fault", ["node_lost", "zone_lost"])
def test_nodes_are_down_only_during_the_block(cluster, fault):
    nodes = cluster.resource("v1", "Node")
    with getattr(cluster, fault)("deployment/shop"):
        assert not all(map(is_ready, nodes.list()))
    assert all(map(is_ready, nodes.list()))
"""

# The controller creates db-1 only after db-0 has been ready for two seconds.
STATEFUL_SET = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 2
  minReadySeconds: 2
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers: [{name: db, image: "db:1"}]
"""

KILL_A_MEMBER = """
def test_kill(cluster):
    cluster.apply("db.yaml")
    assert cluster.kill("pod/db-1") == "db-1"
"""


def test_each_fault_lasts_for_its_block(real: Inner) -> None:
    shutil.copytree(MANIFESTS, real.pytester.path / "k8s")
    real.write(TESTS)

    real.run().assert_outcomes(passed=4)


def test_a_fault_waits_until_its_pod_is_created(real: Inner) -> None:
    real.pytester.makefile(".yaml", db=STATEFUL_SET)
    real.write(KILL_A_MEMBER)

    real.run().assert_outcomes(passed=1)
