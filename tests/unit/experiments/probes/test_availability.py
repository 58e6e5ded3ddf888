"""What the fixture `chaos` refuses before it touches a cluster, and what is kept of a trial that was stopped."""

from __future__ import annotations

from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from pytest_k8sha.api.chaos import Chaos
from pytest_k8sha.api.running_test import ChaosState, Wanted
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.faults.abort import Abort
from pytest_k8sha.experiments.faults.experiment import Aborted
from pytest_k8sha.experiments.faults.runner import ExperimentRunner
from pytest_k8sha.experiments.faults.spec import experiment_spec
from pytest_k8sha.experiments.probes.availability import Probe, availability
from pytest_k8sha.experiments.probes.outage import Fault
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample, SampleFile

STOP = experiment_spec("stop", "stop", members={"component": "etcd"})


def chaos(objective: str | None = None, abort: str | None = None) -> Chaos:
    wanted = Wanted((STOP,), objective, Abort.parse(abort) if abort else None)
    none: Any = None  # a cluster is not asked for anything here
    return Chaos(none, Mock(chaos=ChaosState(wanted)))


@pytest.mark.parametrize(
    "terms", [{"objective": "downtime <= 5s"}, {"abort": "error_rate > 20%"}], ids=str
)
@pytest.mark.parametrize("how", ["run", "running"])
def test_a_marker_that_needs_a_probe_gets_one(how: str, terms: dict[str, str]) -> None:
    """An objective that no probe would judge, and an abort condition that no probe would evaluate, are mistakes of the
    test."""
    with pytest.raises(UsageError, match=r"cluster\.traffic"):
        getattr(chaos(**terms), how)()


@pytest.mark.parametrize("how", ["run", "running"])
def test_the_objective_of_the_marker_is_that_of_the_probe(how: str) -> None:
    """A probe that is held to nothing would be judged by nothing."""
    probe = availability("http://127.0.0.1:1/")
    with pytest.raises(UsageError, match="the probe has none"):
        getattr(chaos(objective="downtime <= 5s"), how)(probe)


def test_a_probe_that_asks_too_seldom_is_refused() -> None:
    """Its abort condition would never have data, and end every fault."""
    with pytest.raises(UsageError, match="send 10 requests per second"):
        chaos(abort="error_rate > 20% over 500ms").run(availability("http://127.0.0.1:1/", rate=5))


def seen(path: Path, objective: str | None) -> Probe:
    """A probe that has ended: twenty requests a second for ten seconds, of which those of two seconds failed."""
    probe = availability("http://127.0.0.1:1/", rate=20, objective=objective)
    probe._file = SampleFile(path)
    for k in range(200):
        at = 100 + k / 20
        probe._file.samples.append(
            Sample(
                k, at, at, at + 0.01, RequestOutcome.REFUSED if 60 <= k < 100 else RequestOutcome.OK
            )
        )
    probe.began = 100.0
    probe.halt()
    return probe


@pytest.mark.parametrize(
    ("objective", "made", "verdict"),
    [
        ("downtime <= 1s", True, Verdict.FAILED),
        ("downtime <= 5s", True, Verdict.INCONCLUSIVE),
        (None, True, Verdict.INCONCLUSIVE),
        ("downtime <= 1s", False, Verdict.INCONCLUSIVE),
    ],
)
def test_what_was_seen_of_a_stopped_trial_is_kept(
    tmp_path: Path, objective: str | None, made: bool, verdict: Verdict
) -> None:
    """The probe's course is in the record, and an objective that a fault broke stays broken; without a fault there is
    nothing to be judged. The error is still the one that is told."""
    none: Any = None
    probe, judge = seen(tmp_path / "samples", objective), Judge()
    probe.faults += [Fault("stop", 103.0, 103.1, 105.0)] * made
    with (
        pytest.raises(Aborted, match="enough") as stopped,
        ExperimentRunner(none, [STOP]).judging(probe, judge),
    ):
        raise Aborted("enough")
    assert [len(line["faults"]) for line in judge.timelines] == [int(made)]
    assert judge.conclude(stopped.value)[0] is verdict
