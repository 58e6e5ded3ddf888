"""The decisions of the checks for the replicas of a network add-on."""

from __future__ import annotations

import json
from itertools import chain, count, repeat
from typing import Any

import pytest

from pytest_k8sha.checks.availability.networking.network_replica_loss import judge_steps
from pytest_k8sha.checks.availability.networking.network_replicas import evaluate
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.connections.probing import changes
from pytest_k8sha.experiments.connections.probing.agnhost import Lane
from pytest_k8sha.experiments.connections.probing.changes import (
    ADDRESSES,
    ENFORCED,
    LIFTED,
    TimedChange,
)
from pytest_k8sha.models.routes.network_components import NetworkComponent, Replicas
from pytest_k8sha.systems.cilium.flow_relays import HUBBLE_RELAY
from pytest_k8sha.systems.cilium.network_components import OPERATOR

OPEN, DENIED, DOWN = (True, True), (False, True), (False, False)


def pod(node: str) -> dict[str, Any]:
    """The pod is not ready if the name of its node is in upper case."""
    status = {"conditions": [{"type": "Ready", "status": str(node.islower())}]}
    return {"metadata": {"name": node}, "spec": {"nodeName": node}, "status": status}


@pytest.mark.parametrize(
    ("component", "nodes", "size", "expected"),
    [
        (OPERATOR, "ab", 3, (Verdict.PASSED, "")),
        (OPERATOR, "abC", 3, (Verdict.PASSED, "")),
        (OPERATOR, "aB", 3, (Verdict.FAILED, "replicas-not-ready")),
        (OPERATOR, "a", 3, (Verdict.FAILED, "few-replicas")),
        (OPERATOR, "", 1, (Verdict.FAILED, "few-replicas")),
        (OPERATOR, "aa", 3, (Verdict.FAILED, "replicas-share-node")),
        (OPERATOR, "aB", 1, (Verdict.NOT_EVALUATED, "")),
        (HUBBLE_RELAY, "a", 3, (Verdict.PASSED, "")),
        (HUBBLE_RELAY, "A", 3, (Verdict.FAILED, "replicas-not-ready")),
    ],
)
def test_replicas(
    component: NetworkComponent, nodes: str, size: int, expected: tuple[Verdict, str]
) -> None:
    result = evaluate(Replicas(component, "net", [*map(pod, nodes)]), size)
    assert (result.verdict, result.code) == expected


def wait_for_denial(
    monkeypatch: pytest.MonkeyPatch, *rounds: tuple[bool, bool] | None
) -> TimedChange:
    """Each round takes a second, and the last one repeats. None is a round in which the client could not try."""
    answers, seconds = chain(rounds, repeat(rounds[-1])), count(1)
    monkeypatch.setattr("pytest_k8sha.core.clock.now", lambda: next(seconds))
    monkeypatch.setattr("pytest_k8sha.core.clock.pause", lambda _: None)

    def look() -> dict[str, tuple[bool, bool]]:
        if (ports := next(answers)) is None:
            raise Inconclusive("no control connection")
        return {"a": DENIED, "b": ports}

    return changes.await_answers(ENFORCED, look, denied=True, start=0, timeout=10)


def test_one_lost_request_is_not_a_denial(monkeypatch: pytest.MonkeyPatch) -> None:
    assert wait_for_denial(monkeypatch, DENIED, OPEN, DENIED) == TimedChange(ENFORCED, 3)
    assert "the new pods on b still answer" in wait_for_denial(monkeypatch, DENIED, OPEN).problem


@pytest.mark.parametrize(
    ("last", "reason"), [(DOWN, "stopped answering"), (None, "no control connection")]
)
def test_an_error_is_not_a_denial(
    monkeypatch: pytest.MonkeyPatch, last: tuple[bool, bool] | None, reason: str
) -> None:
    with pytest.raises(Inconclusive, match=reason):
        wait_for_denial(monkeypatch, OPEN, last)


def lane(**body: list[str]) -> Lane:
    text, result = json.dumps(body), Lane("/dial")
    result.take(f"HTTP/1.1 200 OK\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())
    return result


def test_only_a_timeout_or_a_refusal_counts_as_no_answer() -> None:
    lanes = [
        lane(responses=["pod"]),
        lane(errors=["i/o timeout"]),
        lane(errors=["connection refused"]),
        Lane("/dial"),
    ]
    assert [*map(changes.has_answered, lanes)] == [True, False, False, False]
    for broken in (
        lane(errors=["too many open files"]),
        Lane("/dial", problem="connection refused"),
    ):
        with pytest.raises(Inconclusive):
            changes.has_answered(broken)


@pytest.mark.parametrize(
    ("usual", "verdict", "code"), [(2, "failed", "policy-not-enforced"), (70, "inconclusive", "")]
)
def test_a_slow_step_fails_only_if_it_was_fast_before(
    usual: float, verdict: str, code: str
) -> None:
    judge, baseline = (
        Judge(),
        {name: TimedChange(name, usual) for name in (ADDRESSES, ENFORCED, LIFTED)},
    )
    steps = [TimedChange(ADDRESSES, 3), TimedChange(ENFORCED, 60, "they still answer")]
    judge_steps(judge, Replicas(OPERATOR, "net", []), "leader", steps, baseline, 60)
    assert [(f.verdict, f.code) for f in judge.findings] == [
        ("passed", ""),
        (verdict, code),
        ("not evaluated", ""),
    ]
