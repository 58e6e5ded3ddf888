"""The agents of a node's network: what stays open without them being touched."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.availability.networking import node_network_agents
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge

ELSEWHERE, FROM_HERE = (
    "connections of pods elsewhere to node a",
    "connections of pods on node a to elsewhere",
)


@pytest.mark.parametrize(
    ("nodes", "errors", "left", "findings"),
    [
        ("ab", {}, [ELSEWHERE, FROM_HERE], {}),
        (
            "ab",
            {"b": NotEvaluated("the pod does not start")},
            [],
            dict.fromkeys([ELSEWHERE, FROM_HERE], Verdict.INCONCLUSIVE),
        ),
        (
            "ab",
            {"a": Inconclusive("it never answered")},
            [ELSEWHERE],
            {FROM_HERE: Verdict.INCONCLUSIVE},
        ),
        ("a", {}, [], {"connections of pods on node a": Verdict.NOT_EVALUATED}),
    ],
    ids=["both", "no pod on the other node", "no way from here", "one node"],
)
def test_what_cannot_be_asked_is_open(
    nodes: str,
    errors: dict[str, Exception],
    left: list[str],
    findings: dict[str, Verdict],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Before any agent is touched: a node where the probe does not start, or a policy that keeps pods in, ends nothing
    else."""

    def start(target: Any) -> Any:
        if target.node in errors:
            raise errors[target.node]
        return target

    monkeypatch.setattr(
        node_network_agents.probe_pods,
        "usable_nodes",
        lambda _: [SimpleNamespace(node=node) for node in nodes],
    )
    monkeypatch.setattr(
        node_network_agents, "inside", lambda *_, node, **__: SimpleNamespace(node=node)
    )
    made = {"spec": {"clusterIP": "10.96.0.7"}}
    cluster: Any = SimpleNamespace(resource=lambda *_: SimpleNamespace(create=lambda *_: made))
    judge, door = (
        Judge(),
        node_network_agents.ReachablePod({}, "http://9.9.9.9:30080/hostname", made),
    )
    directions = node_network_agents._cross_node_directions(cluster, judge, "own", "a", door)
    probes = node_network_agents._cross_node_probes(cluster, judge, "own", directions, start)
    assert list(probes) == left
    assert {f.subject: f.verdict for f in judge.findings} == findings
    assert all(str(error) in judge.findings[0].seen for error in errors.values())
