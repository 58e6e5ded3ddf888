"""Effects that are seen by trying: what differs by itself shows none, and neither does one late answer."""

from __future__ import annotations

import threading

import pytest

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.faults.effects import before_after
from pytest_k8sha.experiments.faults.effects.before_after import (
    AttemptResult,
    BeforeAfterMeter,
    Effect,
)
from pytest_k8sha.experiments.faults.effects.meters import Together, look_at_each


class Canned(BeforeAfterMeter):
    """Gives these answers, one after the other, and the last one for ever."""

    def __init__(self, effect: Effect, *answers: AttemptResult, by: float = 0.0) -> None:
        super().__init__(effect, by=by)
        self.answers = list(answers)

    def names(self) -> list[str]:
        return ["it"]

    def attempt(self, name: str) -> AttemptResult:  # noqa: ARG002 - part of what is tried
        return self.answers.pop(0) if len(self.answers) > 1 else self.answers[0]


class Beside(BeforeAfterMeter):
    """Targets of which ``silent`` answer nothing any more. Each waits until all are being tried."""

    def __init__(self, *names: str) -> None:
        super().__init__("falls silent")
        self.all, self.silent = list(names), set[str]()
        self.meeting = threading.Barrier(len(names), timeout=20)

    def names(self) -> list[str]:
        return self.all

    def attempt(self, name: str) -> AttemptResult:
        if not self.silent:
            return good()
        if name in self.silent:
            self.meeting.wait()
        return LOST if name in self.silent else good()


def test_all_targets_are_tried_side_by_side() -> None:
    """Ten that have fallen silent are waited for as long as one is."""
    meter = Beside(*map(str, range(10)))
    meter.before()
    meter.silent = set(meter.all)
    assert meter.look().holds is True


def test_one_that_has_recovered_says_nothing_of_the_others() -> None:
    """A fault is felt when all feel it, and over when none does: what is seen of each is told apart."""
    meter = Beside("a", "b", "c")
    meter.before()
    meter.silent, meter.meeting = {"b"}, threading.Barrier(1)
    assert [(name, seen.holds) for name, seen in look_at_each(Together([meter]))] == [
        ("a", False),
        ("b", True),
        ("c", False),
    ]
    assert meter.look().holds is False


def good(seconds: float = 0.01, text: str = "hello") -> AttemptResult:
    return AttemptResult(worked=True, seconds=seconds, said="answered", text=text)


LOST = AttemptResult(worked=False, seconds=2.0, said="no answer", silent=True)


def looked(effect: Effect, *after: AttemptResult, by: float = 0.0) -> bool | None:
    """What is seen when these answers come after three good ones."""
    one = Canned(effect, good(), good(), good(), *after, by=by)
    one.before()
    return one.look().holds


def test_what_differs_by_itself_cannot_show_a_change() -> None:
    """A page with the time on it would be another one without any fault."""
    with pytest.raises(Inconclusive, match="even without a fault"):
        Canned(
            "answers otherwise",
            good(text="1 o'clock"),
            good(text="2 o'clock"),
            good(text="3 o'clock"),
        ).before()
    assert looked("answers otherwise", good(text="bye")) is True
    assert looked("answers otherwise", good()) is False


def test_one_late_or_lost_answer_is_no_fault() -> None:
    """An effect shows each time that is asked; a busy machine is late once."""
    assert looked("slower", good(0.5), good(), by=0.2) is False
    assert looked("slower", good(0.5), by=0.2) is True
    assert looked("falls silent", LOST, good()) is False
    assert looked("falls silent", LOST) is True
    assert looked("fails", LOST) is True
    assert looked("slower", LOST, by=0.2) is None


@pytest.mark.usefixtures("fake_clock")
def test_what_never_worked_shows_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    """A bad answer before the fault is asked again; where it stays so, nothing could be told later."""
    Canned("fails", LOST, good()).before()
    monkeypatch.setattr(before_after, "BASELINE_TIMEOUT", 0.3)
    with pytest.raises(Inconclusive, match="did not work before the fault either: no answer"):
        Canned("fails", LOST).before()


@pytest.mark.parametrize(
    ("reason", "message", "own"),
    [
        ("NotFound", 'pods "web-0" not found', True),
        ("Not Found", "404 page not found", False),
        ("Internal Server Error", "", False),
        ("Forbidden", 'pods "web-0" is forbidden: User "x" cannot get resource "pods/proxy"', True),
        ("Forbidden", "log in first", False),
        ("Unauthorized", "Unauthorized", True),
        ("Unauthorized", '{"error": "no token"}', False),
    ],
)
def test_a_pod_that_refuses_has_answered(reason: str, message: str, own: bool) -> None:
    """A service without a page at its root can be reached, and cut off; only what the API server says itself is no
    answer."""
    assert before_after.is_servers_own(reason, message) is own
