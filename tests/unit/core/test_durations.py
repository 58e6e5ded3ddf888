"""One grammar for durations, wherever they are written."""

from __future__ import annotations

import pytest

from pytest_k8sha.core import durations
from pytest_k8sha.core.plan_file import duration
from pytest_k8sha.experiments.faults import abort, selection
from pytest_k8sha.experiments.probes import control_plane_thresholds, traffic_thresholds
from pytest_k8sha.experiments.probes.objective import Objective


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("500ms", 0.5),
        ("2m", 120),
        ("2min", 120),
        ("1m30s", 90),
        ("1h 30m", 5400),
        ("15 minutes", 900),
        ("1H", 3600),
    ],
)
def test_every_place_reads_the_same_durations(text: str, seconds: float) -> None:
    """Plan files, options, objectives, abort conditions and experiments take ``2m`` and ``2min`` for two minutes."""
    assert durations.seconds(text) == pytest.approx(seconds)
    assert duration(text) == pytest.approx(seconds)
    assert selection._seconds(text) == pytest.approx(seconds)
    assert control_plane_thresholds.seconds(text) == pytest.approx(seconds)
    assert Objective.parse(f"downtime <= {text}").clauses[0].limit == pytest.approx(seconds)
    assert traffic_thresholds.read([f"drain within {text}"])["drain"].within == pytest.approx(
        seconds
    )


def test_an_abort_condition_takes_minutes_either_way() -> None:
    """Its one number has any of the units."""
    short, long = (
        abort.Abort.parse(f"downtime > 2{unit} over 3{unit}").clauses[0] for unit in ("m", "min")
    )
    assert (short.limit, short.over) == (long.limit, long.over) == (120, 180)


@pytest.mark.parametrize(
    "text",
    ["", "5", "5 parsecs", "-5s", "s", "1m30", "5sx", "1e3s", "٣s", "1M", "1 month", "1,5h", "1h,"],
)
def test_anything_else_is_no_duration(text: str) -> None:
    """A number without a unit is refused as well."""
    assert durations.seconds(text) is None
