"""Prints the list of problems while pytest still runs, before it rehearses the patches."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.cli import console
from pytest_k8sha.cli.checks.run_outcome import RunOutcome

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.results.exceptions import Rule
    from pytest_k8sha.results.model import ReportModel


@dataclass
class EarlyList:
    """The fields are those of `RunOutcome`. ``arguments`` returns what selects this run in other commands."""

    record: Path
    earlier: list[Path]
    accepted: tuple[Path, list[Rule]] | None
    arguments: Callable[[], str]
    shown: ReportModel | None = field(init=False, default=None)
    """The run as it was when the list was printed. None before that."""

    def show(self) -> None:
        """Prints the list from a record that has all checks, but no end yet."""
        from pytest_k8sha import results as reports
        from pytest_k8sha.results.terminal import Overview

        model = reports.load([self.record])
        for run in model.runs:
            run.crashed = False  # that is how a record without its last line is read

        outcome = RunOutcome(self.record, model, earlier=self.earlier, accepted=self.accepted)
        # A patch may yet be withheld, so nobody may copy its command from the screen.
        overview = Overview(
            model, outcome.before, outcome.exceptions, self.arguments(), show_commands=False
        )
        for line in overview.list_lines():
            console.say(line)

        self.shown = model
