"""Runs a request: validates it, starts pytest, and writes the reports from the record."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.exit_codes import INTERRUPTED, NOTHING_EVALUATED
from pytest_k8sha.core.runtime.pytest_command import (
    REPORT_PLUGIN,
    TODO_LIST_PLUGIN,
    disable_plugins,
    k8sha_options,
)
from pytest_k8sha.runs import inputs, pytest_process
from pytest_k8sha.runs.outcome import RunOutcome, last_whole

if TYPE_CHECKING:
    from pytest_k8sha.results.exceptions import Rule
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.runs.request import RunRequest
    from pytest_k8sha.runs.selection import Selection


@dataclass(frozen=True)
class RunEnd:
    """How a run ended."""

    code: int
    """The exit code, before `RunOutcome.exit_code` applies ``--fail-on`` and the exceptions."""
    outcome: RunOutcome | None
    """None if the run wrote no record."""
    notes: list[str]
    """What the user must know about the end of pytest."""


@dataclass(frozen=True, kw_only=True)
class Run:
    """A run whose options are valid, and whose output folder is ready. `prepare` creates it."""

    request: RunRequest
    selection: Selection
    workers: str | None
    quiet: bool
    """Whether our progress lines and summary replace pytest's output."""
    folder: Path
    earlier: list[Path]
    """The records that the run is compared with."""
    accepted: tuple[Path, list[Rule]] | None
    """The exceptions file and its rules."""
    archived: Path | None
    """The previous record of the folder."""

    @property
    def record(self) -> Path:
        return self.folder / pytest_process.RECORD

    def execute(self, before_patches: Callable[[], None] | None = None) -> RunEnd:
        """Runs pytest in this terminal, and writes the reports.

        ``before_patches`` is called when pytest has recorded all checks, and is about to rehearse patches.
        """
        argv = pytest_process.command_line(self.folder, self.selection, self._pytest_arguments())
        pytest_code, interrupted = pytest_process.run(
            argv,
            self.selection,
            stdout_to_stderr=self.request.as_json,
            before_patches=before_patches,
        )
        outcome = self._write_reports(pytest_code)

        model = outcome.model if outcome else None
        code = pytest_process.exit_code(pytest_code, model, interrupted=interrupted)

        notes = []
        if self.quiet and _ended_unexplained(pytest_code, code, model):
            is_empty = pytest_code == pytest_process.NO_TESTS_SELECTED
            problem = "selected no test" if is_empty else "did not finish"
            notes.append(f"pytest {problem}; --verbose shows its output")
        if outcome and pytest_code < 0:
            notes.append(
                f"pytest was killed by signal {-pytest_code}; `k8sha recover` removes what it left behind"
            )
        return RunEnd(code, outcome, notes)

    def outcome_of_checks(self) -> RunOutcome:
        """Reads the record while pytest waits to rehearse the patches. It has all checks, but no end yet."""
        from pytest_k8sha import results as reports

        model = reports.load([self.record])
        for run in model.runs:
            run.crashed = False  # that is how a record without its last line is read
        return RunOutcome(self.record, model, earlier=self.earlier, accepted=self.accepted)

    def _pytest_arguments(self) -> list[str]:
        arguments = k8sha_options(out=self.folder, compare=self.earlier)

        # The command prints the problems and writes the report itself. With the user's own arguments, which may
        # include --k8sha-compare, only pytest knows what the report must show.
        arguments += disable_plugins(TODO_LIST_PLUGIN)
        if not self.request.pytest_args:
            arguments += disable_plugins(REPORT_PLUGIN)

        if self.workers is not None:
            arguments += ["-n", self.workers]
        elif self.quiet and self.selection.built_in and not self.request.pytest_args:
            arguments += pytest_process.UNUSED_PLUGINS

        return [*arguments, *self.request.pytest_arguments()]

    def _write_reports(self, pytest_code: int) -> RunOutcome | None:
        """Reads the record, and writes the HTML report and the exports. Returns None if the run has no record."""
        from pytest_k8sha import results as reports
        from pytest_k8sha.core.runtime import signals

        # A usage error occurs before the first line is written, so an existing record belongs to another run.
        if pytest_code == pytest_process.USAGE_ERROR or not self.record.exists():
            return None

        with signals.Interruption(quiet=True) as interruption:
            interruption.hold()  # an interrupted run gets its report too
            model = reports.load([self.record])
            level = self.request.fail_on
            outcome = RunOutcome(self.record, model, level, self.earlier, self.accepted)
            try:
                outcome.track_open_findings(self.archived)
            finally:
                self._write_page_and_exports(outcome)
        return outcome

    def _write_page_and_exports(self, outcome: RunOutcome) -> None:
        try:
            outcome.page  # noqa: B018 - writes the report
        finally:
            _write_exports(self.request, outcome.model)


def prepare(request: RunRequest, selection: Selection) -> Run:
    """Validates the options, and only then changes the output folder."""
    from pytest_k8sha.clusters.providers.registry import Registry
    from pytest_k8sha.core.safety import hash_chain

    workers = request.workers
    if workers is not None:
        pytest_process.check_workers(workers)

    fleet = inputs.read_fleet(request.cluster, request.fleet, Registry())
    if workers is None and selection.bundled and not request.pytest_args:
        workers = pytest_process.default_workers(len(fleet.clusters))

    compared = hash_chain.files(request.compare) if request.compare else []
    accepted = inputs.read_exceptions(request.exceptions)
    pytest_process.check_state()

    quiet = selection.bundled and not request.verbose
    folder, archived = pytest_process.prepare_output(request.out, quiet=quiet)
    return Run(
        request=request,
        selection=selection,
        workers=workers,
        quiet=quiet,
        folder=folder,
        earlier=_earlier_records(request, compared, folder / pytest_process.RECORD, archived),
        accepted=accepted,
        archived=archived,
    )


def _earlier_records(
    request: RunRequest, compared: list[Path], record: Path, archived: Path | None
) -> list[Path]:
    """Returns the records to compare with. The file that was at ``record`` has just moved to ``archived``."""
    if request.fail_on == "new" and not request.compare:
        return last_whole(archived)

    earlier = [path.absolute() for path in compared]
    if archived:
        return [archived if path == record else path for path in earlier]
    return earlier


def _write_exports(request: RunRequest, model: ReportModel) -> None:
    if not (request.sarif or request.junit or request.openreports or request.dot):
        return

    from pytest_k8sha.results.formats import exports

    exports.write(
        model,
        sarif=request.sarif,
        junit=request.junit,
        openreports=request.openreports,
        dot=request.dot,
    )


def _ended_unexplained(pytest_code: int, code: int, model: ReportModel | None) -> bool:
    """Returns whether pytest ended early, for a reason that only its own output shows."""
    if code in {0, 1, NOTHING_EVALUATED, INTERRUPTED}:
        return False
    if pytest_code == pytest_process.USAGE_ERROR:  # pytest prints that even when it is quiet
        return False
    return not (model and model.missing)
