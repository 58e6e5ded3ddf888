"""What is made of a member's loss: requests that still fail when its time is over are a finding."""

from __future__ import annotations

from contextlib import contextmanager, nullcontext
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.checks.availability.control_plane import control_plane_loss, loss_measurement
from pytest_k8sha.checks.availability.control_plane.loss_measurement import LossMeasurement
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.faults.experiment import NotRecovered
from pytest_k8sha.experiments.faults.trial import trial
from pytest_k8sha.experiments.probes.availability import availability
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.probes.source import Source
from pytest_k8sha.experiments.writes.data_loss import ledger as ledgers
from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter
from pytest_k8sha.experiments.writes.data_loss.writes import Attempt

if TYPE_CHECKING:
    from collections.abc import Iterator


def halved(until: float) -> Source:
    """A probe of a load balancer that has no health checks: each second request goes to the lost member."""
    samples = []
    for k in range(int(until * 10) + 1):
        fails = k % 2 == 1 and 1 < k / 10 < until
        outcome = RequestOutcome.REFUSED if fails else RequestOutcome.OK
        samples.append(Sample(k, k / 10, k / 10, k / 10 + 0.01, outcome))
    return Source("the API", samples.copy, rate=10, timeout=1)


@pytest.mark.usefixtures("fake_clock")
@pytest.mark.parametrize(
    ("until", "verdict"), [(16.0, Verdict.FAILED), (6.0, Verdict.INCONCLUSIVE)]
)
def test_a_loss_that_is_never_made_up_for_is_reported(until: float, verdict: Verdict) -> None:
    """No outage lasts a second, and requests fail for longer than the goal allows; what was seen for less is open."""
    judge, probe = Judge(), halved(until)
    report = SimpleNamespace(
        injected=(1.0, 1.1),
        origin=0.0,
        effect="it does not answer",
        targets=[SimpleNamespace(name="member-0")],
        phase=lambda _: SimpleNamespace(began=until, ended=until),
    )
    live = SimpleNamespace(report=report)
    experiment: Any = SimpleNamespace(
        spec=SimpleNamespace(title="kill kube-apiserver"),
        report=report,
        running=lambda: nullcontext(live),
    )
    bench = LossMeasurement(Any, judge, "shop", {"api": 10.0}, Any, Path())  # type: ignore[arg-type]
    with trial() as run:
        run.add(probe)
        with bench.lost("api", run, experiment):
            pass
    assert probe.outage().longest.hi < 1
    assert judge.conclude()[0] is verdict


@pytest.mark.usefixtures("fake_clock")
@pytest.mark.parametrize(
    ("goal", "error"), [(10.0, None), (1.0, None), (10.0, NotRecovered("it never came back"))]
)
def test_requests_are_judged_however_a_loss_ends(
    goal: float, error: NotRecovered | None, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """The API never answers again, and a member may not come back either: the probe and the ledger are judged all the
    same, and the error is raised then. A goal of a second can be given."""

    class Down(Source):
        def judge(self, judge: Judge, subject: str, **_: str) -> None:
            judge.failed(subject, seen="down to the end")

    @contextmanager
    def probe(_: object, **options: Any) -> Iterator[Down]:
        availability("http://127.0.0.1:1/", **options)  # refuses what it could not judge
        yield Down("the API", list, rate=10, timeout=1)

    monkeypatch.setattr(loss_measurement, "apiwrite", lambda *_, **__: None)
    monkeypatch.setattr(
        loss_measurement, "ConfigMapStore", lambda *_, **__: SimpleNamespace(read=list)
    )
    monkeypatch.setattr(LedgerWriter, "_work", lambda _: None)
    judge, cluster = Judge(), SimpleNamespace(client=None)
    bench = LossMeasurement(cluster, judge, "shop", {"api": goal}, probe, tmp_path)  # type: ignore[arg-type]
    with pytest.raises(NotRecovered) if error else nullcontext(), bench.watched("api", "API"):
        if error is not None:
            raise error
    assert [f.verdict for f in judge.findings] == [Verdict.FAILED, Verdict.INCONCLUSIVE]
    assert "no write of the ledger" in judge.findings[1].seen


def test_a_quorum_that_did_harm_is_not_taken_again(monkeypatch: pytest.MonkeyPatch) -> None:
    """What lost data once has its verdict, and is left alone."""
    judge, tried = Judge(), []

    def lose(bench: LossMeasurement, action: str) -> None:
        tried.append(action)
        bench.judge.that(action != "freeze", "the data", seen="what came of it")

    monkeypatch.setattr(control_plane_loss, "_can_lose_member", lambda _: True)
    monkeypatch.setattr(control_plane_loss, "_lose_quorum", lose)
    bench = LossMeasurement(Any, judge, "shop", {}, Any, Path())  # type: ignore[arg-type]
    control_plane_loss.quorum(bench, ["kill", "freeze", "restart"])
    assert tried == ["kill", "freeze"]


@pytest.mark.parametrize(
    ("times", "verdict"),
    [
        ([(1.0, 1.1), (2.5, None), (9.0, 9.1)], Verdict.PASSED),
        ([(1.0, 1.1), (2.5, 2.6)], Verdict.FAILED),
        ([(1.0, 1.1), (9.0, 9.1)], Verdict.INCONCLUSIVE),
    ],
)
def test_silence_is_proved_only_by_requests(
    times: list[tuple[float, float | None]], verdict: Verdict
) -> None:
    """There is no quorum from 2 to 5: what was written before and after it shows nothing of that time."""
    attempts = [
        Attempt(
            n,
            "",
            "",
            invoked,
            ledgers.WriteOutcome.INFO if settled is None else ledgers.WriteOutcome.OK,
            settled,
        )
        for n, (invoked, settled) in enumerate(times)
    ]
    judge, ledger = Judge(), SimpleNamespace(attempts=dict(enumerate(attempts)))
    control_plane_loss._judge_no_acknowledgement(judge, ledger, 2.0, 5.0, "the quorum was lost")  # type: ignore[arg-type]
    assert judge.conclude()[0] is verdict
