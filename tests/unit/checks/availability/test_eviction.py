"""Rehearsed evictions of pods that are not there any more: what was not tried is not let through."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.availability.disruptions import eviction
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from tests import detection
from tests.unit.workload_sample import inventory, pods, workload

WEB = workload()


def rehearsed(
    monkeypatch: pytest.MonkeyPatch,
    answers: dict[str, int],
    now: list[dict[str, Any]],
    before: list[dict[str, Any]] | None = None,
) -> Judge:
    """What comes of an inventory with the pods of ``before`` (else on node-0 and node-1), while there are those of
    ``now``. ``answers`` are the server's by the name of the pod; it knows no other one."""

    def evict(_: object, pod: dict[str, Any], __: object) -> None:
        status = answers.get(pod["metadata"]["name"], 404)
        if status != 201:
            causes = [{"reason": "DisruptionBudget", "message": "not now"}]
            raise ApiError(
                status,
                method="POST",
                path="/eviction",
                message="not now",
                details={"causes": causes},
            )

    monkeypatch.setattr(eviction, "evict", evict)
    monkeypatch.setattr(eviction, "_refreshed", lambda *_: inventory(WEB, pods=now))
    judge = Judge()
    eviction.check_evictions(
        Any, inventory(WEB, pods=before or pods(WEB, "node-0", "node-1")), judge
    )  # type: ignore[arg-type]
    return judge


@pytest.mark.parametrize(
    ("answers", "verdict", "says"),
    [
        ({"web-node-2-0": 201}, Verdict.PASSED, "web-node-2-0"),
        ({"web-node-2-0": 429}, Verdict.FAILED, "web-node-2-0"),
        ({}, Verdict.INCONCLUSIVE, "had already been deleted"),
        ({"web-node-1-1": 201}, Verdict.PASSED, "web-node-1-1"),
    ],
)
def test_pods_that_were_replaced_meanwhile(
    answers: dict[str, int], verdict: Verdict, says: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """All answer 404: those that took their place are tried, once; only what was let through is named."""
    judge = rehearsed(monkeypatch, answers, pods(WEB, "node-2"))
    assert judge.conclude()[0] is verdict
    assert detection.codes(judge) == (["blocks-eviction"] if verdict is Verdict.FAILED else [])
    assert says in judge.findings[0].seen


def test_a_ready_pod_is_always_tried(monkeypatch: pytest.MonkeyPatch) -> None:
    """Four broken pods may all go; that the budget keeps the last one that serves is seen all the same."""
    here = [*pods(WEB, "a", "b", "c", "d", ready=False), *pods(WEB, "ready")]
    judge = rehearsed(
        monkeypatch, {p["metadata"]["name"]: 201 for p in here[:4]} | {"web-ready-0": 429}, [], here
    )
    assert detection.failures(judge) == [("Deployment shop/web", "blocks-eviction")]
    assert "web-ready-0" in judge.findings[0].seen


def test_a_busy_server_says_nothing_of_the_budget(monkeypatch: pytest.MonkeyPatch) -> None:
    """Priority and fairness answers 429 as well, without a budget as the cause."""

    def evict(*_: object) -> None:
        message = "Too many requests, please try again later."
        raise ApiError(429, method="POST", path="/eviction", message=message, retry_after=1)

    monkeypatch.setattr(eviction, "evict", evict)
    judge = Judge()
    eviction.check_evictions(Any, inventory(WEB, pods=pods(WEB, "node-0")), judge)  # type: ignore[arg-type]
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE


def test_a_workload_without_pods_is_open(monkeypatch: pytest.MonkeyPatch) -> None:
    """A workload that has no pod any more is open."""
    assert rehearsed(monkeypatch, {}, []).conclude()[0] is Verdict.INCONCLUSIVE


@pytest.mark.usefixtures("fake_clock")
@pytest.mark.parametrize(("counted", "verdict"), [(5.0, Verdict.PASSED), (1e6, Verdict.FAILED)])
def test_new_budgets_are_waited_for_together(counted: float, verdict: Verdict) -> None:
    """One that was made a moment ago allows no eviction until it is counted; those that never are cost half a minute in
    all, however many workloads they are for."""
    begun = clock.Deadline(counted)
    details = {
        "causes": [
            {
                "reason": "DisruptionBudget",
                "message": "The disruption budget web is still being processed by the server.",
            }
        ]
    }

    def request(*_: Any, **__: Any) -> None:
        if not begun.passed:
            raise ApiError(
                429, method="POST", path="/eviction", message="Cannot evict pod", details=details
            )

    many = [workload(f"web-{number}") for number in range(4)]
    there = [pod for one in many for pod in pods(one, "node-0")]
    cluster: Any = SimpleNamespace(client=SimpleNamespace(request=request))
    judge = Judge()
    eviction.check_evictions(cluster, inventory(*many, pods=there), judge)
    assert [finding.verdict for finding in judge.findings] == [verdict] * 4
    assert begun.spent < eviction.COUNTED + 5
