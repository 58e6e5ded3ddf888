"""Drills are read from records as they were written."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills.continuity import drill_record
from pytest_k8sha.experiments.probes.interval import Interval
from tests.unit.drill_sample import write_drill

if TYPE_CHECKING:
    from pathlib import Path


def test_resumed_drill_is_one_result(tmp_path: Path) -> None:
    """A drill that spans two runs, in a record that is given twice, is one result."""
    (drill,) = drill_record.load(write_drill(tmp_path, resumed=True), tmp_path)
    assert (drill.verdict, drill.resumed, list(drill.clusters)) == (Verdict.PASSED, True, ["east"])
    assert drill.objectives["rto"].measured == Interval(31.2, 31.6)
    assert [event.kind for event in drill.timeline][:4] == ["fault", "alarm", "resumed", "decision"]


@pytest.mark.parametrize("status", ["crashed", "aborted", "recovered"])
def test_unfinished_drill_does_not_pass(tmp_path: Path, status: drill_record.Status) -> None:
    """Steps and objectives that a drill did not reach are listed as not evaluated."""
    (drill,) = drill_record.load(write_drill(tmp_path, status=status))
    assert (drill.end.status, drill.verdict) == (status, Verdict.INCONCLUSIVE)
    assert drill.steps["3"].verdict is drill.objectives["rto"].verdict is Verdict.NOT_EVALUATED


def test_edited_verdict_does_not_pass(tmp_path: Path) -> None:
    """A failed drill does not pass after its record is edited."""
    path = write_drill(tmp_path, rto=(70, 71))
    path.write_bytes(path.read_bytes().replace(b'"failed"', b'"passed"'))
    assert drill_record.load(path)[0].verdict is Verdict.INCONCLUSIVE


def test_newer_format_is_refused(tmp_path: Path) -> None:
    """A record of a newer format is refused with its line and the remedy."""
    with pytest.raises(UsageError, match=r"(?s)record\.jsonl:2: .*format 2.*upgrade"):
        drill_record.load(write_drill(tmp_path, version=2))
