"""When a node counts as well."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.experiments.faults.engine import Plan, Target
from pytest_k8sha.experiments.faults.engines.nodes import NodesEngine
from pytest_k8sha.experiments.faults.spec import experiment_spec


def test_a_node_that_is_dedicated_for_good_can_be_taken() -> None:
    """Its own taint is no trouble, before and after. One that came with the fault is, and so is that of a condition,
    also where it was there when the targets were chosen: it has not gone yet."""
    node: dict[str, Any] = {
        "metadata": {"name": "gpu", "uid": "1"},
        "spec": {},
        "status": {"conditions": [{"type": "Ready", "status": "True"}]},
    }
    cluster: Any = SimpleNamespace(
        name="east", resource=lambda *_: SimpleNamespace(list=lambda: [node])
    )

    def tainted(*keys: str) -> None:
        node["spec"]["taints"] = [{"key": key, "effect": "NoSchedule"} for key in keys]

    engine, wanted = NodesEngine(cluster), experiment_spec("lost", "stop", nodes={"names": ["gpu"]})
    tainted("dedicated", "node.kubernetes.io/unreachable")
    assert [target.name for target in engine.resolve(wanted).targets] == ["gpu"]
    assert engine.steady(wanted).seen == "node gpu: taints node.kubernetes.io/unreachable"
    tainted("dedicated")
    assert engine.steady(wanted).holds is True
    tainted("dedicated", "example.com/broken")
    assert engine.steady(wanted).seen == "node gpu: taints example.com/broken"


@pytest.mark.parametrize("action", ["stop", "stop-kubelet"])
def test_every_node_is_given_back_though_one_fails(action: str) -> None:
    """The failure is raised at the end, with the node that it is about."""
    returned = []

    def give_back(node: str) -> None:
        returned.append(node)
        if node == "a":
            raise EnvironmentFailure("its container is gone")

    faults = {"stop": "resume_heartbeat", "stop-kubelet": "start_kubelet"}
    others = dict.fromkeys(faults.values())
    cluster: Any = SimpleNamespace(
        name="east", faults=SimpleNamespace(**{**others, faults[action]: give_back})
    )
    plan = Plan(
        experiment_spec("lost", action, nodes={"names": ["a", "b"]}),
        (Target("Node", "a"), Target("Node", "b")),
    )
    with pytest.raises(EnvironmentFailure, match=r"^Node a: its container is gone$"):
        NodesEngine(cluster).recover(plan)
    assert returned == ["a", "b"]
