"""What is told of services that pods asked: nothing passes that was not seen, and no broken way fails them."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.failover import service_reachability
from pytest_k8sha.checks.failover.service_reachability import ServiceReachability
from pytest_k8sha.clusters.capabilities import Capabilities
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.federation.plan import ServicePlan
from pytest_k8sha.experiments.probes.clients.protocols import Result
from pytest_k8sha.experiments.probes.one_shot import Replies, Reply
from pytest_k8sha.experiments.probes.sample import RequestOutcome

SHOP = ServicePlan(url="https://shop.example/healthz")
WELL, LOST, OPEN = (
    ServiceReachability("shop", True, "answers"),
    ServiceReachability("shop", False, "no such host"),
    ServiceReachability("shop", None, "?"),
)


def judged(monkeypatch: pytest.MonkeyPatch, **looks: Any) -> Judge:
    """Clusters by name: what their pods came to, an error, or None where their nodes run no pods."""

    def ask(cluster: Any, _: object) -> Any:
        if isinstance(cluster.look, Exception):
            raise cluster.look
        return cluster.look

    monkeypatch.setattr(service_reachability, "ask", ask)
    fleet: Any = {}
    for name, look in looks.items():
        known = {"nodes:real" if look else "nodes:simulated": "1 node"}
        fleet[name] = SimpleNamespace(
            look=look, capabilities=Capabilities(known=known, counts={"nodes": 1})
        )
    judge = Judge()
    service_reachability.judge_pods(judge, fleet, [SHOP])
    return judge


def test_each_cluster_is_reported_by_itself(monkeypatch: pytest.MonkeyPatch) -> None:
    """One whose pods have no address for the name fails, whatever those of the others have."""
    judge = judged(monkeypatch, east=([WELL], ""), west=([LOST], ""), local=None)
    assert {f.subject: f.verdict for f in judge.findings} == {
        "pods of local": Verdict.NOT_EVALUATED,
        "shop from a pod of east": Verdict.PASSED,
        "shop from a pod of west": Verdict.FAILED,
    }


def test_nodes_that_run_nothing_pass_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    """Where there are no others, nothing is evaluated."""
    judge = judged(monkeypatch, east=None, west=None)
    assert judge.conclude()[0] is Verdict.NOT_EVALUATED


@pytest.mark.parametrize(
    "look",
    [
        ([WELL, LOST], "TIMEOUT"),
        ([WELL, OPEN], ""),
        Inconclusive("no pod"),
        NotEvaluated("no image"),
    ],
)
def test_a_way_that_does_not_work_proves_nothing(
    look: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A pod that does not even reach the API server, one that could not ask, and one that never came to be."""
    assert judged(monkeypatch, east=look, west=([WELL], "")).conclude()[0] is Verdict.INCONCLUSIVE


def test_without_services_there_is_nothing_to_ask() -> None:
    """That is said, with what to declare."""
    with pytest.raises(NotEvaluated, match="declare `services`"):
        service_reachability.judge_pods(Judge(), {}, [])


@pytest.mark.parametrize(
    ("seconds", "way", "well"),
    [(0.9, 0.5, True), (1.3, 0.5, None), (1.6, 0.5, False), (1.3, 0.1, False)],
)
def test_the_way_to_the_pod_is_no_latency_of_the_service(
    seconds: float, way: float, well: bool | None
) -> None:
    """It passes where all of the time is allowed, and fails where the service's own share is not."""
    replies = Replies([Reply(Result(RequestOutcome.OK), seconds)] * 3)
    assert service_reachability._answer_of(SHOP, replies, way).well is well


def test_one_bad_answer_is_enough() -> None:
    """Of three, as for who asks from here; one that was never sent is none."""
    good, bad = (
        Reply(Result(RequestOutcome.OK), 0.1),
        Reply(Result(RequestOutcome.ERROR, detail="HTTP 503"), 0.1),
    )
    answer = service_reachability._answer_of(SHOP, Replies([good, bad, good]), 0.0)
    assert (answer.well, answer.seen) == (False, "error: HTTP 503")
    assert (
        service_reachability._answer_of(
            SHOP, Replies([good, Reply(Result(RequestOutcome.MISSED), 0.1)]), 0.0
        ).well
        is None
    )
