"""A time without a leader or a write, judged by its goal and drawn as what a probe saw."""

from __future__ import annotations

import math

import pytest

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.measured_duration import MeasuredDuration
from pytest_k8sha.results.html.timeline import Timeline
from pytest_k8sha.results.html.timeline_svg import draw


@pytest.mark.parametrize(
    ("lo", "hi", "verdict"),
    [
        (16.0, 16.4, Verdict.PASSED),
        (24.0, 26.0, Verdict.INCONCLUSIVE),
        (25.1, 26.0, Verdict.FAILED),
        (3.0, math.inf, Verdict.INCONCLUSIVE),
        (27.0, math.inf, Verdict.FAILED),
    ],
)
def test_the_whole_error_bar_counts(lo: float, hi: float, verdict: Verdict) -> None:
    """Passed when all of it meets the goal, failed when none of it does; what was not seen to end is no pass."""
    judge = Judge()
    spell = MeasuredDuration(
        "kube-scheduler",
        "its leader is killed",
        Interval(lo, hi),
        "takeover",
        25.0,
        "replaced after",
    )
    assert spell.judge(judge, seen="b led", rule="another leads") is verdict
    assert judge.conclude()[0] is verdict
    assert [m.name for m in judge.measures] == (["replaced after"] if math.isfinite(hi) else [])
    line = Timeline.read(judge.timelines[0])
    assert [(d.text, d.verdict) for d in line.objective] == [("takeover <= 25s", verdict)]
    picture = draw(line)
    assert {"tl-fault", "tl-limit", "tl-maybe"} <= {box.kind for box in picture.boxes}
    assert "latency" not in {label.text for label in picture.labels}


def test_what_cannot_end_in_time_has_failed() -> None:
    """A cause that rules the goal out needs no waiting: failed, with a row that has no end."""
    judge = Judge()
    MeasuredDuration(
        "web", "node a is lost", Interval(20.0, math.inf), "replaced", 420.0, "replaced after"
    ).missed(judge, seen="it tolerates that for ever", rule="replaced in time")
    assert judge.conclude()[0] is Verdict.FAILED
    assert [(d.text, d.verdict) for d in Timeline.read(judge.timelines[0]).objective] == [
        ("replaced <= 420s", Verdict.FAILED)
    ]
