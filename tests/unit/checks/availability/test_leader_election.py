"""A leader that was replaced while it was silent: what is done to it, and that it has to give up."""

from __future__ import annotations

from contextlib import contextmanager, nullcontext
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.checks.availability.control_plane import leader_election
from pytest_k8sha.checks.availability.control_plane.leader_election import LeaderChange
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.faults.engine import Plan, Target
from tests import detection

if TYPE_CHECKING:
    from collections.abc import Iterator


@pytest.mark.usefixtures("fake_clock")
@pytest.mark.parametrize(
    ("links", "actions"), [(True, ["freeze", "cut"]), (False, ["freeze", "freeze"])]
)
def test_an_old_leader_that_works_beside_its_successor_is_found(
    links: bool, actions: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The scheduler ends when it notices, and another process comes; the controller manager goes on as if it led."""
    process = {"kube-scheduler": "1", "kube-controller-manager": "2"}

    def replace(_: Any, __: Any, ___: Any, found: list[LeaderChange]) -> None:
        for one in found:
            one.after = "east-1"
        process["kube-scheduler"] = "3"

    monkeypatch.setattr(leader_election, "kill_leaders", replace)
    known = {"faults:links"} if links else set()
    faults = SimpleNamespace(instance=lambda name, _: process[name])
    cluster: Any = SimpleNamespace(capabilities=SimpleNamespace(known=known), faults=faults)
    judge, found = Judge(), [LeaderChange(name, "east-0", 0, 0.3) for name in process]
    leader_election.freeze_leaders(cluster, judge, "shop", found)
    assert [one.action for one in found] == actions
    assert [f.verdict for f in judge.findings] == [Verdict.PASSED, Verdict.FAILED]
    assert detection.failures(judge) == [("kube-controller-manager", "old-leader-still-active")]
    assert "east-1" in judge.findings[1].seen


def test_only_a_successor_is_restarted(monkeypatch: pytest.MonkeyPatch) -> None:
    """Where a dead leader was not replaced, that is the finding: nothing more is broken."""
    done: list[tuple[str, str]] = []

    def candidates(_: Any, __: Any, allowed: float, names: list[str]) -> list[LeaderChange]:
        return [LeaderChange(name, "east-1", 1, allowed) for name in names]

    monkeypatch.setattr(leader_election, "candidates", candidates)
    monkeypatch.setattr(
        leader_election,
        "kill_leaders",
        lambda *args: done.extend((one.name, one.action) for one in args[-1]),
    )
    found = [
        LeaderChange(name, "east-0", 0, 25.0)
        for name in ("kube-scheduler", "kube-controller-manager")
    ]
    found[0].after = "east-1"
    cluster: Any = SimpleNamespace()
    leader_election.restart(cluster, Judge(), "shop", found)
    assert done == []
    found[1].after = "east-2"
    leader_election.restart(cluster, Judge(), "shop", found)
    assert done == [("kube-scheduler", "restart"), ("kube-controller-manager", "restart")]


@pytest.mark.parametrize("leads", ["east-0", "east-2"])
def test_only_the_leader_is_taken_away(leads: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Between the choice of a leader and its end another one may have taken over, who then seems to follow at once."""
    killed: list[str] = []
    monkeypatch.setattr(leader_election.canary, "placed", lambda *_, **__: "node-1")
    monkeypatch.setattr(leader_election, "Experiment", Unguarded)
    monkeypatch.setattr(
        leader_election.control_plane,
        "leader_leases",
        lambda _: {"kube-scheduler": {"spec": {"holderIdentity": "east-1" if killed else leads}}},
    )
    faults = SimpleNamespace(kill=lambda name, _: killed.append(name), instance=lambda *_: "1")
    cluster: Any = SimpleNamespace(faults=faults)
    judge, found = Judge(), [LeaderChange("kube-scheduler", "east-0", 0, 1.0)]
    with (
        nullcontext()
        if leads == "east-0"
        else pytest.raises(Inconclusive, match="the leader is now east-2")
    ):
        leader_election.kill_leaders(cluster, judge, "shop", found)
    assert killed == (["kube-scheduler"] if leads == "east-0" else [])
    assert judge.count()[Verdict.PASSED] == 2 * len(killed)


class Unguarded:
    """An experiment that only injects."""

    def __init__(self, _: Any, order: Any, engine: Any, **__: Any) -> None:
        self._plan, self._engine = (
            Plan(order, (Target("kube-scheduler", "member-0", member=0),)),
            engine,
        )
        self.report = SimpleNamespace(injected=(0.0, 0.0))

    @contextmanager
    def running(self) -> Iterator[None]:
        self._engine.inject(self._plan)
        self.report.injected = (clock.now(), clock.now())
        yield
