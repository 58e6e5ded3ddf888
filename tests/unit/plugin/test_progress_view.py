"""What `k8sha run` shows in place of dots."""

from __future__ import annotations

import os
from collections.abc import Iterator
from io import StringIO
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from rich.console import Console

from pytest_k8sha.plugin.output.progress_view import ProgressView

QUOTA = {
    "cluster": "west",
    "suite": "tenancy",
    "impact": "exercise",
    "check": "TEN-QUO-001",
    "title": "A quota holds",
}


def result(verdict: str, severity: str = "high", **more: str) -> dict[str, Any]:
    return {**QUOTA, "verdict": verdict, "severity": severity, **more}


@pytest.fixture
def output(tmp_path: Path) -> Iterator[tuple[int, Path]]:
    path = tmp_path / "output"
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT)
    yield descriptor, path
    os.close(descriptor)


def test_a_pipe_gets_a_few_lines_at_growing_intervals(
    output: tuple[int, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    """A short run prints nothing, and eight minutes take five lines of one row. A warning is never omitted."""
    descriptor, path = output
    view, clock = ProgressView(descriptor), SimpleNamespace(spent=0.0)
    monkeypatch.setattr(view, "_clock", clock)
    view.plan([QUOTA] * 1000)
    for clock.spent in range(5):
        view.add(result("failed"))
        view.say("waiting")
    assert path.read_text() == ""
    for clock.spent in range(5, 480):
        view.add(result("passed"))
    view.warn("the record is incomplete")
    clock.spent = 540
    view.say("waiting for a node " * 20)
    lines = path.read_text().splitlines()
    assert [float(line.split()[0]) for line in lines] == [5, 20, 50, 110, 230, 479, 540]
    assert lines[0].endswith("0 % of the checks done, 5 failed")
    assert lines[-2].endswith("the record is incomplete")
    assert max(map(len, lines)) <= 100


def test_the_picture_has_a_row_for_each_suite_and_cluster_and_the_worst_finding(
    output: tuple[int, Path],
) -> None:
    """Titles come from users' files as well, so they are no markup."""
    view = ProgressView(output[0])
    view.plan([QUOTA, QUOTA, {**QUOTA, "cluster": ""}])
    view.add(result("failed", title="A [bold]quota"))
    view.say("taking [x] down")
    console = Console(width=120, record=True, file=StringIO())
    console.print(view.render())
    shown = console.export_text()
    rows = [line.split() for line in shown.splitlines()]
    assert ["all", "clusters", "tenancy", "░" * 20, "0", "%"] in rows
    assert ["west", "tenancy", "█" * 10 + "░" * 10, "50", "%", "1", "failed"] in rows
    assert "taking [x] down" in shown
    assert "high: TEN-QUO-001 failed on west: A [bold]quota" in shown


def test_the_time_left_is_shown_once_there_is_a_pace(output: tuple[int, Path]) -> None:
    """Nothing is guessed before a twentieth of the work is done; at the end nothing is left."""
    view = ProgressView(output[0])
    view.plan([QUOTA] * 40)
    view.add(result("passed"))
    assert view.seconds_left() is None
    for _ in range(39):
        view.add(result("passed"))
    assert view.seconds_left() == 0
