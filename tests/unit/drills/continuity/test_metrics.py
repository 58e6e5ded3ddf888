"""The figures about improvements are those that the improvements give."""

from __future__ import annotations

from pathlib import Path

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.drills.continuity.improvements import Tracking
from pytest_k8sha.drills.continuity.metrics import outdated

TEXT = """\
improvements:
- {id: IMP-1, title: a, status: planned, category: Network}
- {id: IMP-2, title: b, status: planned}

metrics:
  total_improvements: 7  # counted by hand
  completion_rate: "80%"
  by_category:
    # as in the yearly report
    network: 3
"""


@pytest.mark.parametrize(
    ("value", "corrected"),
    [
        ("5.7 days", "4.3 days"),
        ("4 days", "4 days"),
        ("4.4", "4.4"),
        ("104 hours", "104 hours"),
        (6, 4),
        (5.0, 4.3),
    ],
)
def test_a_rounded_figure_is_right(value: object, corrected: object) -> None:
    """4.33 days may be 4 or 5, and 4.3 or 4.4; a figure in another unit is left alone."""
    tracking = Tracking.model_validate(
        {
            "improvements": [
                {
                    "id": day,
                    "title": "a",
                    "status": "completed",
                    "created_at": "2026-01-01",
                    "completed_at": day,
                }
                for day in ("2026-01-06", "2026-01-08", "2026-01-02")
            ],
            "metrics": {"average_completion_time": value},
        }
    )
    assert [figure for _, _, figure in outdated(tracking)] == (
        [corrected] if corrected != value else []
    )


def test_figures_are_corrected_in_their_own_form(tmp_path: Path) -> None:
    """`k8sha bcp check --fix` keeps unit and digits, and says what it wrote; the second time it has nothing to do."""
    path = tmp_path / "file.yaml"
    path.write_text(TEXT)
    result = CliRunner().invoke(app, ["bcp", "check", "--fix", str(path)])
    assert result.exit_code == 0, result.output
    assert f"fixed: {path}:6: metrics.total_improvements: changed from 7 to 2\n" in result.output
    corrected = TEXT.replace("total_improvements: 7", "total_improvements: 2").replace("80%", "0%")
    assert path.read_text() == corrected.replace("network: 3", "network: 1")
    assert "fixed" not in CliRunner().invoke(app, ["bcp", "check", "--fix", str(path)]).output
