"""The abort condition and a manual abort prevent a fault, or end it."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Impact
from pytest_k8sha.experiments.faults.engine import Candidates, Observation, Target
from pytest_k8sha.experiments.faults.experiment import Aborted, Experiment
from pytest_k8sha.experiments.faults.spec import experiment_spec

STOP_ETCD = experiment_spec("stop", "stop", members={"component": "etcd"})
NO_ERRORS = Observation(holds=False, seen="error_rate 0 %")
ABORT_REQUESTED = Observation(holds=True, seen="the user aborted")
ABORT_NOT_REQUESTED = Observation(holds=False, seen="")

unsafe_observations = pytest.mark.parametrize(
    "unsafe",
    [Observation(holds=True, seen="error_rate 90 %"), Observation(holds=None, seen="no requests")],
    ids=["high error rate", "no data"],
)


class RecordingEngine:
    """An engine whose fault takes effect at once."""

    name = "recording"

    def __init__(self):
        self.calls = []

    def resolve(self, _):
        return Candidates((Target("member", "0"),), 3, "members")

    def risks(self, *_):
        return {}

    def steady(self, _):
        return Observation(holds=True, seen="all members are healthy")

    def inject(self, _):
        self.calls.append("inject")

    def observe(self, _):
        return Observation(holds=True, seen="the member is stopped")

    def lasts(self, _):
        return True

    def recover(self, _):
        self.calls.append("recover")


def make_experiment(engine, **options):
    cluster = SimpleNamespace(
        name="c", ceiling=Impact.DISRUPT, state=SimpleNamespace(made=True), injected_faults=[]
    )
    # With `within`, the caller holds the cluster's lock, so the experiment sends no request.
    return Experiment(cluster, STOP_ETCD, engine, within=object(), **options)


@unsafe_observations
def test_the_fault_is_injected_once_the_abort_condition_clears(fake_clock, unsafe):
    engine = RecordingEngine()
    observations = iter([unsafe])
    experiment = make_experiment(engine, abort=lambda: next(observations, NO_ERRORS))

    experiment.run()

    assert engine.calls == ["inject", "recover"]


@unsafe_observations
def test_no_fault_is_injected_if_the_abort_condition_never_clears(fake_clock, monkeypatch, unsafe):
    monkeypatch.setattr("pytest_k8sha.experiments.faults.experiment.SETTLE", 0.2)
    engine = RecordingEngine()
    experiment = make_experiment(engine, abort=lambda: unsafe)

    with pytest.raises(
        Inconclusive, match=f"steady state before the fault was not measured.*{unsafe.seen}"
    ):
        experiment.run()

    assert engine.calls == []


def test_a_manual_abort_that_returns_nothing_does_not_abort():
    engine = RecordingEngine()

    make_experiment(engine, manual_abort=lambda: None).run()

    assert engine.calls == ["inject", "recover"]


def test_a_manual_abort_before_the_injection_prevents_the_fault():
    engine = RecordingEngine()
    experiment = make_experiment(engine, manual_abort=lambda: ABORT_REQUESTED)

    with pytest.raises(Aborted, match="stop was aborted before its injection: the user aborted"):
        experiment.run()

    assert engine.calls == []


def test_a_manual_abort_after_the_injection_undoes_the_fault():
    engine = RecordingEngine()

    def abort_after_injection():
        return ABORT_REQUESTED if engine.calls else ABORT_NOT_REQUESTED

    with pytest.raises(Aborted, match="s after its injection began: the user aborted"):
        make_experiment(engine, manual_abort=abort_after_injection).run()

    assert engine.calls == ["inject", "recover"]
