"""Which member wrote when: no change of the writer is told that need not have been, and two writers at once show."""

from __future__ import annotations

import random

from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.experiments.writes.data_loss.split_brain import (
    AcknowledgedWrite,
    find_split_brain,
    writer_terms,
)

SPANS = st.lists(
    st.tuples(st.sampled_from(["east", "west", "north"]), st.floats(0.5, 5)), min_size=1, max_size=6
)


def history(spans: list[tuple[str, float]], seed: int) -> list[AcknowledgedWrite]:
    """Members that write one after the other for so many seconds; each write takes effect in its member's time, and was
    sent up to a second before, and acknowledged up to a second after."""
    chance, acks, begin = random.Random(seed), [], 0.0  # noqa: S311 - a test
    for member, seconds in spans:
        for _ in range(5):
            effect = begin + chance.random() * seconds
            acks.append(
                AcknowledgedWrite(member, effect - chance.random(), effect + chance.random())
            )
        begin += seconds
    chance.shuffle(acks)
    return acks


@given(SPANS, st.integers())
def test_a_history_in_turns_is_never_reported_as_more(
    spans: list[tuple[str, float]], seed: int
) -> None:
    """However long requests were on their way: the turns that were suffice, and so no more are found; and every write
    lies in a turn of its member."""
    merged = [m for n, (m, _) in enumerate(spans) if n == 0 or spans[n - 1][0] != m]
    found = writer_terms(history(spans, seed))
    assert len(found) <= len(merged)
    assert {turn.member for turn in found} == set(merged)


def test_two_writers_at_once_show() -> None:
    """East still acknowledges what was sent after west had begun."""
    acks = [
        AcknowledgedWrite("east", 0.0, 0.1),
        AcknowledgedWrite("west", 1.0, 1.1),
        AcknowledgedWrite("east", 1.2, 1.3),
        AcknowledgedWrite("west", 1.4, 1.5),
    ]
    assert [turn.member for turn in writer_terms(acks)] == ["east", "west", "east", "west"]


def test_a_late_answer_is_no_second_turn() -> None:
    """What was sent before the hand-over and answered after it may have taken effect before."""
    acks = [
        AcknowledgedWrite("east", 0.0, 0.1),
        AcknowledgedWrite("east", 0.9, 2.0),
        AcknowledgedWrite("west", 1.0, 1.1),
        AcknowledgedWrite("west", 1.4, 1.5),
    ]
    assert [turn.member for turn in writer_terms(acks)] == ["east", "west"]
    assert writer_terms([]) == []


def write(member: str, term: int, start: float, end: float | None = None) -> AcknowledgedWrite:
    return AcknowledgedWrite(
        member, start, start + 0.01 if end is None else end, term=f"{term:08X}"
    )


def test_a_takeover_is_no_rivalry() -> None:
    """Each leader has a later reign than the one before, also when the first one leads again."""
    reigns = [("a", 1), ("b", 2), ("a", 3)]
    assert find_split_brain([write(m, t, 10 * t + n) for m, t in reigns for n in range(5)]) is None


def test_an_old_leader_that_acknowledges_a_write_is_a_rival() -> None:
    """The old leader took a write that was begun after the new one had acknowledged its first."""
    late = write("a", 1, 25.0, 31.0)
    assert find_split_brain(
        [write("a", 1, 1.0), write("b", 2, 20.0), write("b", 2, 30.0), late]
    ) == (
        write("b", 2, 20.0),
        late,
    )


def test_a_write_on_its_way_proves_nothing() -> None:
    """It was begun before the other one led, and may have been taken then."""
    assert find_split_brain([write("a", 1, 19.0, 31.0), write("b", 2, 20.0)]) is None


def test_two_of_one_term_are_rivals() -> None:
    """Two promotions from the same point give the same number."""
    assert find_split_brain([write("a", 2, 1.0), write("b", 2, 2.0)]) is not None


@given(st.lists(st.tuples(st.integers(0, 2), st.integers(1, 6)), min_size=1, max_size=8))
def test_any_line_of_leaders_is_one_at_a_time(line: list[tuple[int, int]]) -> None:
    """However long each reigns: as long as one follows the other there is no rivalry, and one late write is seen."""
    writes, clock = [], 0.0
    for term, (who, count) in enumerate(line, 1):
        for _ in range(count):
            clock += 1.0
            writes.append(write("abc"[who], term, clock))
    assert find_split_brain(writes) is None
    others = [w for w in writes if w.member != writes[-1].member and w.term < writes[-1].term]
    if others:
        assert (
            find_split_brain(
                [*writes, write(others[0].member, int(others[0].term, 16), clock + 1.0)]
            )
            is not None
        )
