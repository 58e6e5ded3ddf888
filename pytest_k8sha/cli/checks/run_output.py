"""Prints the result of a run, for ``k8sha run``, ``check``, ``whatif`` and ``chart``."""

from __future__ import annotations

from dataclasses import asdict
from typing import TYPE_CHECKING

from pytest_k8sha.cli import console
from pytest_k8sha.cli.results import recorded_run
from pytest_k8sha.runs.run import Run, prepare

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.runs.outcome import RunOutcome
    from pytest_k8sha.runs.request import RunRequest
    from pytest_k8sha.runs.selection import Selection

_KEPT_NOTE = "the clusters are kept: `k8sha status` lists them, `k8sha down NAME` deletes one"


def execute(request: RunRequest, selection: Selection) -> tuple[int, RunOutcome | None]:
    """Runs the selected checks and prints the result. Returns the exit code, and the outcome if there is a record."""
    from pytest_k8sha.results import shared_values

    run = prepare(request, selection)
    output = _Output(run)
    end = run.execute(before_patches=output.print_list if output.lists_early else None)
    for note in end.notes:
        console.note(note)

    if end.outcome is None:
        if request.as_json:
            console.dump({"exit_code": end.code, "record": None, "page": None})
        return end.code, None

    with shared_values.unchanged(end.outcome.model):
        code = end.outcome.exit_code(end.code)
        if request.as_json:
            _print_json(end.outcome, code)
        else:
            output.print_summary(end.outcome, code)
    return code, end.outcome


class _Output:
    """The summary of a run, whose list of problems may come before the patches are rehearsed."""

    def __init__(self, run: Run) -> None:
        self._run = run
        self._request = run.request
        self._listed: ReportModel | None = None
        """The run as it was when the list was printed. None before that."""

    @property
    def lists_early(self) -> bool:
        # JSON and the details include the result of each patch, and pytest's own output would bury the list.
        waits = self._request.as_json or self._request.details or not self._run.quiet
        return self._request.rehearse_patches and not waits

    def print_list(self) -> None:
        from pytest_k8sha.results.terminal.overview import Overview

        outcome = self._run.outcome_of_checks()
        # A patch may yet be withheld, so nobody may copy its command from the screen.
        overview = Overview(
            outcome.model,
            outcome.before,
            outcome.exceptions,
            self._arguments(),
            show_commands=False,
        )
        console.say_all(overview.list_lines())

        self._listed = outcome.model

    def print_summary(self, outcome: RunOutcome, code: int) -> None:
        lines = outcome.lines(
            code=code,
            details=self._request.details,
            arguments=self._arguments(),
            notes=[_KEPT_NOTE] if self._request.keep else [],
            listed=self._listed,
        )
        console.say_all(lines)

    def _arguments(self) -> str:
        """Returns what selects this run in other commands."""
        return recorded_run.arguments([self._run.record], self._request.exceptions)


def _print_json(outcome: RunOutcome, code: int) -> None:
    from pytest_k8sha.results.formats.json_export import as_json

    report = as_json(outcome.model, outcome.before, outcome.exceptions)
    paths = {"record": str(outcome.record), "page": str(outcome.page)}
    if outcome.hidden:
        report["not_checked_again"] = [asdict(entry) for entry in outcome.hidden]
    console.dump({"exit_code": code, **paths, **report})
