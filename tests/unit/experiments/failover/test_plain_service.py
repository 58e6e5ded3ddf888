"""A service without a ledger fails over by its reads; what reads cannot show does not pass."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.failover import service_failover, switchover
from pytest_k8sha.core.errors import FileProblems, Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.safety.journal import Journal
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.failover.mechanisms.factory import mechanism
from pytest_k8sha.experiments.failover.plan import load
from pytest_k8sha.experiments.failover.scenarios import cluster_faults, scenarios
from tests.plain_shop import Shop, plain_shop
from tests.unit.experiments.failover.test_scenarios import Losing, Square, left


@pytest.fixture
def shop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Shop]:
    monkeypatch.setattr("pytest_k8sha.experiments.probes.recovery.STEADY_SECONDS", 0.125)
    monkeypatch.setattr(
        "pytest_k8sha.experiments.failover.scenarios.read_traffic.STATUS_PERIOD", 0.02
    )
    with plain_shop(tmp_path) as running:
        yield running


@pytest.fixture
def environment(shop: Shop) -> Iterator[Any]:
    journal = Journal(shop.folder / "journal.jsonl", run="r1", label="me")
    cluster: Any = SimpleNamespace(
        name="east", guard=SimpleNamespace(journal=journal, uid="u"), journal=journal
    )

    def create(objectives: dict[str, str] | None = None, **service: Any) -> Square:
        path = shop.plan(objectives, rate=100, **service)
        plan, loss = (
            load(path),
            Losing(lambda: setattr(shop, "lost", True), lambda: setattr(shop, "lost", False)),
        )
        return Square(
            {"east": cluster}, plan, mechanism(plan, shop.folder), path, shop.folder, {"east": loss}
        )

    yield create
    journal.close(clean=True)


@pytest.mark.parametrize("status", [200, 302, 403, 405, 501])
def test_one_put_shows_that_there_is_no_ledger(shop: Shop, environment: Any, status: int) -> None:
    """Also where every request gets 200. Nothing stays in the journal, and a plan that requires a ledger is refused."""
    shop.put, drill = status, environment()
    assert drill.read_only_reason.startswith(f"a PUT returned {status}")
    assert environment(ledger=False).read_only_reason
    assert shop.methods["PUT"] == 1
    with pytest.raises(Inconclusive, match="ledger: true, but a PUT"):
        environment(ledger=True).traffic()
    assert left(drill) == []


@pytest.mark.parametrize(
    ("behaviour", "member"),
    [
        ({"page": "north-east shop"}, "west, according to the mechanism's status"),
        ({"page": "", "header": "X-Member", "routes": ("east", "west")}, "west"),
    ],
)
def test_reads_prove_a_recovery(
    shop: Shop, environment: Any, behaviour: dict[str, Any], member: str
) -> None:
    """A word of the page is not taken for a member, and members may share the reads."""
    vars(shop).update(behaviour)
    drill, judge = environment(), Judge()
    trial = scenarios.lose(drill, cluster_faults.WORKLOAD)
    service_failover.served_again(judge, trial, drill.plan.objectives)
    service_failover.few_errors(judge, trial, drill.plan.objectives)
    assert judge.conclude()[0] is Verdict.PASSED, judge.findings
    assert "data loss was not measured" in judge.conclude()[1]
    assert next(f.seen for f in judge.findings if f.subject == "who answered afterwards").endswith(
        member
    )


def test_a_share_of_failed_reads_is_no_recovery(
    shop: Shop, environment: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The proxy keeps sending every other read to the lost member."""
    monkeypatch.setattr(scenarios, "_MARGIN", -8.5)
    shop.routes, shop.tolerated = ("east", "west"), -1
    drill, judge = environment({"rto": "50ms"}, body=r"by (\w+)"), Judge()
    service_failover.served_again(
        judge, scenarios.lose(drill, cluster_faults.WORKLOAD), drill.plan.objectives
    )
    assert [f.verdict for f in judge.findings if f.subject == "RTO"] == [Verdict.FAILED]


def test_the_status_alone_proves_no_loss(shop: Shop, environment: Any) -> None:
    """The mechanism reports a failover, and the loss has not reached the users."""
    shop.page, shop.routes, drill = "Shop", ("east",), environment()
    drill.losses["east"] = Losing(lambda: setattr(shop, "active", "west"), lambda: None)
    with pytest.raises(Inconclusive, match="do not show that users left east"):
        scenarios.lose(drill, cluster_faults.WORKLOAD)


@pytest.mark.parametrize(
    ("page", "verdict"), [("served by {}", Verdict.FAILED), ("Shop", Verdict.INCONCLUSIVE)]
)
def test_a_switch_that_moves_no_user_does_not_pass(
    shop: Shop, environment: Any, page: str, verdict: Verdict
) -> None:
    """Only the status of the mechanism changes."""
    shop.page, shop.routes = page, ("east",)
    drill, judge = environment({"pause": "50ms"}), Judge()
    switchover.moved(judge, scenarios.planned_switch(drill, "switch"), drill.plan.objectives)
    assert [f.verdict for f in judge.findings if f.subject == "who reads"] == [verdict]


def test_a_wrong_place_of_the_member_is_refused(environment: Any) -> None:
    """In the plan, or at the first answer."""
    for body in ("(", "served by"):
        with pytest.raises(FileProblems, match=r"service\.body"):
            environment(body=body)
    for service in ({"body": "<(h1)>"}, {"header": "X-Cluster"}):
        with pytest.raises(Inconclusive, match="names no member"), environment(**service).traffic():
            pass


def test_an_rpo_of_the_plan_needs_a_ledger(environment: Any) -> None:
    drill, judge = environment({"rpo": "5s"}), Judge()
    trial = scenarios.lose(drill, cluster_faults.WORKLOAD)

    service_failover.served_again(judge, trial, drill.plan.objectives)

    assert judge.conclude()[0] is Verdict.INCONCLUSIVE, judge.findings
