"""When a fault is made at all: not on a service that is ill already, and not when the user has declined."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Impact
from pytest_k8sha.faults.chaos.engine import Candidates, Observation, Target
from pytest_k8sha.faults.chaos.experiment import Aborted, Experiment
from pytest_k8sha.faults.chaos.spec import experiment_spec

STOP = experiment_spec("stop", "stop", members={"component": "etcd"})


class Noted:
    """An engine whose fault is felt at once; it notes what it was told to do."""

    name = "noted"

    def __init__(self) -> None:
        self.calls: list[str] = []

    def resolve(self, _: Any) -> Candidates:
        return Candidates((Target("member", "0"),), 3, "members")

    def risks(self, *_: Any) -> dict[str, list[str]]:
        return {}

    def steady(self, _: Any) -> Observation:
        return Observation(holds=True, seen="all is well")

    def inject(self, _: Any) -> None:
        self.calls.append("inject")

    def observe(self, _: Any) -> Observation:
        return Observation(holds=True, seen="it is felt")

    def lasts(self, _: Any) -> bool:
        return True

    def recover(self, _: Any) -> None:
        self.calls.append("recover")


def experiment(**more: Any) -> tuple[Noted, Experiment]:
    """One whose cluster is asked for nothing, and whose lock is held by another run."""
    engine, none = Noted(), Any
    cluster: Any = SimpleNamespace(
        name="c", ceiling=Impact.DISRUPT, state=SimpleNamespace(made=True)
    )
    return engine, Experiment(cluster, STOP, engine, within=none, **more)  # type: ignore[arg-type]


@pytest.mark.usefixtures("fake_clock")
@pytest.mark.parametrize("holds", [True, None], ids=["ill", "no data"])
def test_what_would_be_ended_at_once_is_not_begun(
    monkeypatch: pytest.MonkeyPatch, holds: bool | None
) -> None:
    """A service at 90 % errors gets no fault on top of them, and one without a request yet is waited for."""
    looks = [Observation(holds, "error_rate 90 %"), Observation(holds=False, seen="error_rate 0 %")]
    engine, live = experiment(abort=lambda: looks[0] if len(looks) == 1 else looks.pop(0))
    live.run()
    assert engine.calls == ["inject", "recover"]
    monkeypatch.setattr("pytest_k8sha.faults.chaos.experiment.SETTLE", 0.2)
    engine, live = experiment(abort=lambda: Observation(holds, "error_rate 90 %"))
    with pytest.raises(
        Inconclusive, match=r"steady state before the fault was not measured.*error_rate 90 %"
    ):
        live.run()
    assert engine.calls == []


def test_a_manual_abort_that_returns_nothing_does_not_abort() -> None:
    engine, live = experiment(manual_abort=lambda: None)
    live.run()
    assert engine.calls == ["inject", "recover"]


def test_a_hand_ends_it_at_any_time() -> None:
    """Before the fault nothing is made, and nothing is waited for; later the fault is taken back."""
    pressed = Observation(holds=True, seen="it was asked for by hand")
    engine, live = experiment(manual_abort=lambda: pressed)
    with pytest.raises(
        Aborted, match="stop was aborted before its injection: it was asked for by hand"
    ):
        live.run()
    assert engine.calls == []
    engine, later = experiment(
        manual_abort=lambda: pressed if engine.calls else Observation(holds=False, seen="")
    )
    with pytest.raises(Aborted, match="s after its injection began: it was asked for by hand"):
        later.run()
    assert engine.calls == ["inject", "recover"]
