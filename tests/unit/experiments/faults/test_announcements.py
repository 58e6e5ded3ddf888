"""What the running measurements learn of the experiments of a test."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any
from unittest.mock import MagicMock

import pytest

from pytest_k8sha.api.chaos import Chaos
from pytest_k8sha.api.running_test import ChaosState
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.faults import experiment, runner
from pytest_k8sha.experiments.faults.chaos_mesh import build
from pytest_k8sha.experiments.faults.chaos_mesh.manifest import MeshObject
from pytest_k8sha.experiments.faults.engine import Candidates, Observation, Target
from pytest_k8sha.experiments.probes.fault_events import observing

FAULT = build.pod_failure(build.Selected("test-1", {"app": "web"}), hold="1s")
WEST = SimpleNamespace(name="west")


@pytest.fixture
def calls(monkeypatch: pytest.MonkeyPatch) -> Any:
    """Both the engine, whose target is the last replica, and a measurement. It records the order of their calls."""
    mock = MagicMock()
    mock.resolve.return_value = Candidates((Target("Pod", "web-0", "test-1"),), 1, "pods")
    mock.risks.return_value = {"outage": ["no pod would remain"]}
    mock.steady.return_value = Observation(holds=True, seen="ready")
    mock.observe.return_value = Observation(holds=True, seen="not ready")
    mock.recover.return_value = "deleted"
    monkeypatch.setattr(runner, "engine_for", lambda *_, **__: mock)
    monkeypatch.setattr(experiment, "ClusterLock", MagicMock())
    return mock


@pytest.fixture
def chaos() -> Chaos:
    cluster = MagicMock(ceiling=Impact.DISRUPT, bound_namespace="")
    test = MagicMock(chaos=ChaosState(), judge=Judge(), attempt=None, clusters=[WEST])
    test.ready_namespaces.return_value = ["test-1"]
    return Chaos(cluster, test)


def test_measurements_finish_before_the_fault_is_undone(chaos: Chaos, calls: Any) -> None:
    expected = ["before_fault", "inject", "mark", "await_recovery", "before_undo", "recover"]

    with observing(calls):
        chaos.run(FAULT)

    assert [name for name, *_ in calls.method_calls if name in expected] == expected


def test_chaos_mesh_does_not_end_the_fault_of_a_long_block(chaos: Chaos, calls: Any) -> None:
    with chaos.running(FAULT):
        [plan] = calls.inject.call_args.args

    duration = MeshObject.of(plan.order).bounded().object["spec"]["duration"]
    assert int(duration.removesuffix("s")) > 600


def test_an_experiment_can_name_another_cluster_of_the_test(
    chaos: Chaos, calls: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    engine_for = MagicMock(return_value=calls)
    monkeypatch.setattr(runner, "engine_for", engine_for)

    with chaos.running(FAULT):
        assert engine_for.call_args.kwargs["clusters"] == {"west": WEST}
