"""The words that end an experiment early, and what is shown meanwhile."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.cli.experiments.chaos_view import COLUMNS, budget_left, sparkline
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.faults.abort import Abort, ManualAbort, any_of
from pytest_k8sha.experiments.faults.engine import Observation
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from tests.thorough import examples
from tests.unit.experiments.probes.test_availability import seen


def samples(*marks: str, every: float = 0.1) -> list[Sample]:
    """One sample for each mark, sent one after the other: ``ok``, ``error`` or ``missed``, each taking 10 ms."""
    found = []
    for k, mark in enumerate(marks):
        at = 100 + k * every
        sent, done = (0.0, 0.0) if mark == "missed" else (at, at + 0.01)
        found.append(Sample(k, at, sent, done, RequestOutcome(mark)))
    return found


@pytest.mark.parametrize(
    ("text", "figure", "limit", "over"),
    [
        ("error_rate > 0.2", "error_rate", 0.2, 10),
        ("error_rate > 0.2 over 5s", "error_rate", 0.2, 5),
        ("error_rate > 20%", "error_rate", 0.2, 10),
        ("downtime > 1.5s over 30s", "downtime", 1.5, 30),
        (" p99>500ms over 2m ", "p99", 0.5, 120),
    ],
)
def test_the_words_are_read(text: str, figure: str, limit: float, over: float) -> None:
    """Shares with and without a per cent sign, times with their unit, and how far back is looked."""
    (clause,) = Abort.parse(text).clauses
    assert (clause.figure, clause.limit, clause.over) == (figure, limit, over)


@pytest.mark.parametrize(
    "text",
    [
        "",
        "error_rate < 20%",
        "error_rate > 20s",
        "error_rate > 100%",
        "error_rate > 20% over 0s",
        "error_rate > 1.2.3",
        "downtime > 5",
        "downtime > 5s; p99 > 1s",
        "p0 > 1s",
        "p100 > 1s",
        "x > 1s",
    ],
)
def test_what_cannot_be_meant_is_refused(text: str) -> None:
    """A condition that could never hold, or that is no sentence, is told before anything is touched."""
    with pytest.raises(UsageError):
        Abort.parse(text)


@examples(15, 500)
@given(st.text(max_size=30))
def test_any_text_is_read_or_refused(text: str) -> None:
    """Nothing else comes of a text than a condition or a `UsageError`."""
    try:
        found = Abort.parse(text)
    except UsageError:
        return
    assert all(clause.limit >= 0 and clause.over > 0 for clause in found.clauses)


@pytest.mark.parametrize(
    ("text", "marks", "holds"),
    [
        ("error_rate > 20%", ["ok"] * 8 + ["error"] * 2, False),
        ("error_rate > 20%", ["ok"] * 7 + ["error"] * 3, True),
        ("error_rate > 20%", ["ok"] * 4, None),
        ("error_rate > 20%", ["missed"] * 50, None),
        ("error_rate > 20%", ["ok"] * 20 + ["missed"] * 200, None),
        ("error_rate > 20% over 1s", ["error"] * 50 + ["ok"] * 20, False),
        ("downtime > 500ms", ["ok"] * 5 + ["error"] * 10, True),
        ("downtime > 500ms", ["ok"] * 5 + ["error"] * 10 + ["ok"], False),
        ("downtime > 500ms", ["error"] * 20, True),
        ("p90 > 100ms", ["ok"] * 20, False),
        ("p90 > 100ms", ["ok"] * 8 + ["error"] * 2, True),
    ],
)
def test_it_holds_by_what_was_seen(text: str, marks: list[str], holds: bool | None) -> None:
    """By the last seconds alone; too few requests, and such as this machine missed, say nothing."""
    (clause,) = Abort.parse(text).clauses
    assert clause.look(samples(*marks)).holds is holds


def test_time_outs_count_when_they_end() -> None:
    """A window no longer than the time-out has them too, though they were sent before it began."""
    found = []
    for k in range(60):
        at = 100 + k * 0.05
        found.append(
            Sample(k, at, at, at + 1, RequestOutcome.TIMEOUT)
            if k % 2
            else Sample(k, at, at, at, RequestOutcome.OK)
        )
    (clause,) = Abort.parse("error_rate > 20% over 1s").clauses
    assert clause.look([s for s in found if s.done <= 102.5]).holds is True


@pytest.mark.parametrize(
    ("text", "rate", "remedy"),
    [
        ("error_rate > 20% over 200ms", 20, "write over 0.25s, or send 25 requests per second"),
        ("p99 > 1s, error_rate > 20% over 4s", 1, "write over 5s, or send 2 requests per second"),
        ("error_rate > 20% over 250ms", 20, ""),
        ("error_rate > 20%", 1, ""),
    ],
)
def test_one_that_never_has_data_is_refused(text: str, rate: float, remedy: str) -> None:
    """It would end every fault at once; what would do is told."""
    if not remedy:
        Abort.parse(text).fit(rate)
        return
    with pytest.raises(UsageError, match=remedy):
        Abort.parse(text).fit(rate)


def test_one_that_holds_is_enough() -> None:
    """Among several the one that holds counts first, then the one that is not known."""
    no, yes, unknown = (Observation(holds, str(holds)) for holds in (False, True, None))
    assert any_of([no, unknown, yes]).holds is True
    assert any_of([no, unknown]).holds is None
    assert any_of([no, no]).holds is False
    assert any_of([]).holds is None


def test_a_hand_aborts() -> None:
    """Once pressed it holds for good."""
    hand = ManualAbort()
    assert hand.look().holds is False
    hand.pressed.set()
    assert hand.look().holds is True


def test_the_sparkline_shows_the_last_minute() -> None:
    """A column a second; failures are seen although others in that second went well; what is older is left out."""
    drawn = sparkline(samples(*(["ok"] * 30 + ["error"] + ["ok"] * 9)), now=104.0)
    assert len(drawn) == COLUMNS
    assert drawn[-5:-1].count("!") == 1
    assert drawn[:-5] == "." * (COLUMNS - 5)
    assert set(sparkline([], now=1.0)) == {"."}


@pytest.mark.parametrize(
    ("objective", "left"),
    [
        ("downtime <= 5s, error_rate < 40%", "downtime left 2.9 s, budget left 50 %"),
        ("downtime <= 1s", "downtime left 0.0 s"),
        ("p99 <= 1s", ""),
        (None, ""),
    ],
)
def test_what_is_left_of_the_budget_is_shown(
    tmp_path: Path, objective: str | None, left: str
) -> None:
    """By the worse end of what was seen: two seconds and a little, and a fifth of all requests."""
    assert budget_left(seen(tmp_path / "samples", objective)) == left


def test_a_probe_that_has_stalled_gives_no_data() -> None:
    probe = SimpleNamespace(rate=10.0, timeout=1.0, began=clock.now() - 600, samples=list)
    assert Abort.parse("error_rate > 20%").of(probe)().holds is None
