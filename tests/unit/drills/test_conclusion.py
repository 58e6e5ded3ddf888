"""The timeline of a drill states no recovery time that its RTO does not count."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import cast

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Run
from pytest_k8sha.drills import conclusion, files
from pytest_k8sha.drills.context import Context
from pytest_k8sha.drills.continuity.drill_record import DrillResult
from pytest_k8sha.drills.recorder import Recorder
from tests.drill_files import drill_file
from tests.unit.drills.test_monitor import monitor

BODY = """
impact: disrupt
objectives: {rto: 30s}
probe: {url: "http://127.0.0.1:1/"}
steps: [{name: fault, command: "true", event: fault}]
"""


@pytest.mark.parametrize(("removal", "recovered"), [(45, False), (52, False), (60, True)])
def test_one_recovery_time(tmp_path: Path, removal: float, *, recovered: bool) -> None:
    """Requests succeed again at 50 s. The fault is removed before that, before they are stable, or afterwards."""
    drill = files.load(drill_file(tmp_path, BODY))
    measured = monitor(lambda time: 10 <= time < 50, 10, removal)
    measured.removals.append(removal)
    measured.unrecovered = not recovered

    result = DrillResult("test", drill.plan(), clock.wall())
    recorder = Recorder(result, tmp_path, Run("test", "", 0), print)
    context = SimpleNamespace(drill=drill, monitor=measured, recorder=recorder)
    conclusion.record_measurements(cast(Context, context), complete=True)
    recorder.close()

    (back,) = (event for event in result.events if event.kind == "service back")
    assert (result.objectives["rto"].hi is not None) == recovered
    assert any(char.isdigit() for char in back.text) == recovered
    assert bool(result.back_after_removal) == (removal < 50)
