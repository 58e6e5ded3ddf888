"""Several effects that must all be felt."""

from __future__ import annotations

import pytest

from pytest_k8sha.experiments.faults.effects.meters import (
    Gated,
    Identities,
    SequentialMeter,
    Together,
    effect_absent,
    effect_present,
    effect_unknown,
)
from pytest_k8sha.experiments.faults.engine import Observation


class Fixed:
    """A meter that always sees the same."""

    def __init__(self, seen: Observation) -> None:
        self.seen = seen

    def before(self) -> None:
        """There is nothing to take."""

    def look(self) -> Observation:
        return self.seen


@pytest.mark.parametrize(
    ("looks", "holds"),
    [
        ([effect_present("cpu"), effect_present("memory")], True),
        ([effect_present("cpu"), effect_absent("memory")], False),
        ([effect_absent("cpu"), effect_unknown("memory")], None),
        ([effect_present("cpu"), effect_unknown("memory")], None),
        ([], None),
    ],
)
def test_all_effects_must_be_detected(looks: list[Observation], holds: bool | None) -> None:
    """One that is not felt, or not measured, is enough for the whole not to hold; without a meter nothing is known."""
    assert Together([Fixed(one) for one in looks]).look().holds is holds


class Changing(Fixed):
    """A meter that sees one thing after the other."""

    def __init__(self, *looks: Observation) -> None:
        self.looks = list(looks)

    def look(self) -> Observation:
        return self.looks.pop(0)


def test_effects_in_turn_need_not_be_detected_together() -> None:
    """Each is felt once, in any order of time; one that could not be measured, or none at all, is not enough."""
    meter = SequentialMeter(
        [
            Changing(effect_present("failing")),
            Changing(effect_absent("cut"), effect_unknown("cut"), effect_present("cut off")),
        ]
    )
    meter.before()
    assert [meter.look().holds for _ in range(3)] == [False, None, True]
    assert meter.look().seen == "failing; cut off"
    assert SequentialMeter([]).look().holds is None


def test_what_comes_first_need_not_be_named_first() -> None:
    """The second one is felt and over before the first one begins."""
    meter = SequentialMeter(
        [
            Changing(effect_absent("cut"), effect_present("cut off")),
            Changing(effect_present("failing"), effect_absent("failing")),
        ]
    )
    meter.before()
    assert [meter.look().holds for _ in range(2)] == [False, True]


def test_no_pod_is_no_effect() -> None:
    """Zero pods never count as pods that are gone."""
    assert Identities(None, []).look().holds is None  # type: ignore[arg-type]


def test_an_effect_counts_only_when_its_fault_is_there() -> None:
    """What one fault does is not taken for the effect of the next one, which has not begun."""
    closed = Gated(Fixed(effect_present("silent")), lambda: "it has not begun")
    assert (closed.look().holds, closed.look().seen) == (False, "it has not begun")
    assert Gated(Fixed(effect_present("silent")), lambda: "").look().holds is True
