"""What the faults on containers do when a step fails, and when they count as still in effect."""

from __future__ import annotations

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from pytest_k8sha.clusters.providers.base import Process
from pytest_k8sha.core.errors import EnvironmentFailure, Inconclusive
from pytest_k8sha.experiments.faults.engine import Plan
from pytest_k8sha.experiments.faults.engines.containers import Container
from pytest_k8sha.experiments.faults.engines.registry import engine_for
from pytest_k8sha.experiments.faults.spec import experiment_spec

OWNER = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "controller": True}
POD = {
    "metadata": {"name": "db-0", "namespace": "shop", "uid": "pod", "ownerReferences": [OWNER]},
    "spec": {
        "nodeName": "worker",
        "containers": [{"name": "db", "image": "db:latest", "imagePullPolicy": "Always"}],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data-db-0"}}],
    },
    "status": {
        "phase": "Running",
        "containerStatuses": [{"name": "db", "containerID": "one", "state": {"running": {}}}],
    },
}
CLAIM = {"metadata": {"name": "data-db-0", "namespace": "shop", "uid": "claim"}, "spec": {}}


class FakeCluster:
    """Has `POD` in a namespace that the run did not create. ``deleted`` gets the name of each deleted object."""

    def __init__(self, *, made=True, processes=()):
        self.deleted = []
        self.faults = Mock()
        self.journal = None
        self.state = SimpleNamespace(made=made)
        self.guard = SimpleNamespace(owns=lambda _: False)
        self.capabilities = SimpleNamespace(missing=lambda _: [])
        inside = SimpleNamespace(processes=lambda *_: processes, signal=id, remove_container=id)
        self.provider = SimpleNamespace(faults=lambda _: inside)

    def resource(self, _, kind):
        return SimpleNamespace(
            list=lambda _: [POD] if kind == "Pod" else [],
            get=lambda *_: CLAIM,
            delete=lambda name, *_, **__: self.deleted.append(name),
        )


def planned(cluster, action, **fields):
    spec = experiment_spec("fault", action, pods={"namespaces": ["shop"]}, **fields)
    engine = engine_for(cluster, spec)
    targets = engine.resolve(spec).targets
    engine.risks(spec, targets)
    return engine, Plan(spec, targets)


@pytest.mark.parametrize("action", ["container-kill", "kill", "delete"])
def test_a_claim_is_deleted_before_a_new_pod_can_use_it(action):
    cluster = FakeCluster()
    engine, plan = planned(cluster, action, loseData=True)

    engine.inject(plan)

    assert cluster.deleted == ["data-db-0", "db-0"]


def test_a_kill_that_fails_deletes_no_claim():
    cluster = FakeCluster()
    cluster.faults.kill_container.side_effect = EnvironmentFailure("the node does not answer")
    engine, plan = planned(cluster, "container-kill", loseData=True)

    with pytest.raises(EnvironmentFailure):
        engine.inject(plan)

    assert cluster.deleted == []


def test_a_tag_that_may_move_is_refused_only_on_a_cluster_that_k8sha_did_not_create():
    planned(FakeCluster(made=True), "stop")

    with pytest.raises(Inconclusive):
        planned(FakeCluster(made=False), "stop")


@pytest.mark.parametrize(
    ("stopped", "lasts"),
    [
        pytest.param([True, False], True, id="an exec probe left a process"),
        pytest.param([], True, id="the kubelet has killed it, and not reported that yet"),
        pytest.param([False, True], False, id="it was thawed"),
    ],
)
def test_a_freeze_lasts_until_the_main_process_runs_again(stopped, lasts):
    processes = [Process(str(pid), "db", is_stopped=each) for pid, each in enumerate(stopped)]
    cluster = FakeCluster(processes=processes)
    cluster.faults.is_frozen.side_effect = [True, False]
    container = Container(cluster, POD)

    assert container.observe_freeze(POD).holds
    assert container.observe_freeze(POD).holds is lasts
