"""The steps that ``k8sha run``, ``k8sha check`` and ``k8sha whatif`` share.

`RunRequest.execute` validates the options, runs pytest, writes the reports from its record, and prints the result.
`pytest_process` starts pytest, and `run_outcome` evaluates the record.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.app import INTERRUPTED, NOTHING_EVALUATED
from pytest_k8sha.cli.checks import pytest_process
from pytest_k8sha.cli.checks.early_list import EarlyList
from pytest_k8sha.cli.checks.run_outcome import RunOutcome, last_whole
from pytest_k8sha.cli.results import recorded_run
from pytest_k8sha.core.runtime.pytest_command import (
    REPORT_PLUGIN,
    TODO_LIST_PLUGIN,
    disable_plugins,
    k8sha_options,
)

if TYPE_CHECKING:
    from pytest_k8sha.cli.checks.check_selection import Selection
    from pytest_k8sha.results.exceptions import Rule
    from pytest_k8sha.results.model import ReportModel

REHEARSE_PATCHES = "--k8sha-rehearse-patches"
_KEPT_NOTE = "the clusters are kept: `k8sha status` lists them, `k8sha down NAME` deletes one"


@dataclass(frozen=True, kw_only=True)
class _PreparedRun:
    """A run whose options are valid, and whose output folder is ready."""

    selection: Selection
    pytest_args: Sequence[str]
    """The user's arguments after ``--``."""
    workers: str | None
    quiet: bool
    """Whether our progress lines and summary replace pytest's output."""
    folder: Path
    earlier: list[Path]
    """The records that the run is compared with."""
    accepted: tuple[Path, list[Rule]] | None
    archived: Path | None
    """The previous record of the folder."""
    """The exceptions file and its rules."""

    @property
    def record(self) -> Path:
        return self.folder / pytest_process.RECORD


@dataclass(frozen=True, kw_only=True)
class RunRequest:
    """A run as the user asked for it. The fields are the command's options; ``plugin_options`` are further options for
    pytest."""

    cluster: tuple[str, ...]
    fleet: Path | None
    team: tuple[str, ...]
    namespace: tuple[str, ...]
    team_label: tuple[str, ...]
    check_registry: tuple[str, ...]
    impact: str | None
    out: Path
    compare: Path | None
    exceptions: Path | None
    sarif: Path | None
    junit: Path | None
    fail_on: str
    verbose: bool
    details: bool
    as_json: bool
    workers: str | None = None
    keep: bool = False
    plugin_options: Sequence[str] = ()
    openreports: Path | None = None
    dot: Path | None = None

    def execute(
        self, selection: Selection, pytest_args: Sequence[str] = ()
    ) -> tuple[int, RunOutcome | None]:
        """Runs the selected checks. Returns the exit code, and the outcome if the run wrote a record."""
        from pytest_k8sha.results import shared_values

        run = self._prepare(selection, pytest_args)
        argv = pytest_process.command_line(run.folder, selection, self._pytest_options(run))
        early_list = self._early_list(run)
        pytest_code, interrupted = pytest_process.run(
            argv,
            selection,
            stdout_to_stderr=self.as_json,
            before_patches=early_list.show if early_list else None,
        )
        outcome = self._write_reports(run, pytest_code)

        model = outcome.model if outcome else None
        code = pytest_process.exit_code(pytest_code, model, interrupted=interrupted)
        if run.quiet and _ended_unexplained(pytest_code, code, model):
            is_empty = pytest_code == pytest_process.NO_TESTS_SELECTED
            problem = "selected no test" if is_empty else "did not finish"
            console.note(f"pytest {problem}; --verbose shows its output")

        if outcome is None:
            if self.as_json:
                console.dump({"exit_code": code, "record": None, "page": None})
            return code, None

        if pytest_code < 0:
            console.note(
                f"pytest was killed by signal {-pytest_code}; `k8sha recover` removes what it left behind"
            )

        with shared_values.unchanged(outcome.model):
            code = outcome.exit_code(code)
            self._print(outcome, code, early_list.shown if early_list else None)
        return code, outcome

    def _prepare(self, selection: Selection, pytest_args: Sequence[str]) -> _PreparedRun:
        """Validates the options, and only then changes the output folder."""
        from pytest_k8sha.clusters.providers.registry import Registry
        from pytest_k8sha.core.safety import hash_chain

        workers = self.workers
        if workers is not None:
            pytest_process.check_workers(workers)

        fleet = options.read_fleet(self.cluster, self.fleet, Registry())
        if workers is None and selection.bundled and not pytest_args:
            workers = pytest_process.default_workers(len(fleet.clusters))

        compared = hash_chain.files(self.compare) if self.compare else []
        accepted = options.read_exceptions(self.exceptions)
        pytest_process.check_state()

        quiet = selection.bundled and not self.verbose
        folder, archived = pytest_process.prepare_output(self.out, quiet=quiet)
        return _PreparedRun(
            selection=selection,
            pytest_args=pytest_args,
            workers=workers,
            quiet=quiet,
            folder=folder,
            earlier=self._earlier_records(compared, folder / pytest_process.RECORD, archived),
            accepted=accepted,
            archived=archived,
        )

    def _earlier_records(
        self, compared: list[Path], record: Path, archived: Path | None
    ) -> list[Path]:
        """Returns the records to compare with. The file that was at ``record`` has just moved to ``archived``."""
        if self.fail_on == "new" and not self.compare:
            return last_whole(archived)

        earlier = [path.absolute() for path in compared]
        if archived:
            return [archived if path == record else path for path in earlier]
        return earlier

    def _pytest_options(self, run: _PreparedRun) -> list[str]:
        """Translates the command's options into those of pytest and the plugin."""
        fleet = None
        if not self.cluster:
            fleet = self.fleet or options.demo_fleet()

        arguments = k8sha_options(
            cluster=self.cluster,
            fleet=fleet,
            namespace=self.namespace,
            team=self.team,
            team_label=self.team_label,
            impact=self.impact or None,
            out=run.folder,
        )

        # The command prints the problems and writes the report itself. With the user's own arguments, which may
        # include --k8sha-compare, only pytest knows what the report must show.
        arguments += disable_plugins(TODO_LIST_PLUGIN)
        if not run.pytest_args:
            arguments += disable_plugins(REPORT_PLUGIN)

        arguments += k8sha_options(compare=run.earlier)
        if self.keep:
            arguments += k8sha_options(keep="always")

        if run.workers is not None:
            arguments += ["-n", run.workers]
        elif run.quiet and run.selection.built_in and not run.pytest_args:
            arguments += pytest_process.UNUSED_PLUGINS

        arguments += k8sha_options(check_registry=self.check_registry)
        return [*arguments, *self.plugin_options, *run.pytest_args]

    def _early_list(self, run: _PreparedRun) -> EarlyList | None:
        """Returns what prints the list before the patches are rehearsed. None if the result is printed at the end."""
        if REHEARSE_PATCHES not in self.plugin_options:
            return None
        # JSON and the details include the result of each patch, and pytest's own output would bury the list.
        if self.as_json or self.details or not run.quiet:
            return None

        arguments = partial(recorded_run.arguments, [run.record], self.exceptions)
        return EarlyList(run.record, run.earlier, run.accepted, arguments)

    def _write_reports(self, run: _PreparedRun, pytest_code: int) -> RunOutcome | None:
        """Reads the record, and writes the HTML report and the exports. Returns None if the run has no record."""
        from pytest_k8sha import results as reports
        from pytest_k8sha.core.runtime import signals

        # A usage error occurs before the first line is written, so an existing record belongs to another run.
        if pytest_code == pytest_process.USAGE_ERROR or not run.record.exists():
            return None

        with signals.Interruption(quiet=True) as interruption:
            interruption.hold()  # an interrupted run gets its report too
            model = reports.load([run.record])
            outcome = RunOutcome(run.record, model, self.fail_on, run.earlier, run.accepted)
            try:
                outcome.track_open_findings(run.archived)
            finally:
                self._write_page_and_exports(outcome)
        return outcome

    def _write_page_and_exports(self, outcome: RunOutcome) -> None:
        try:
            outcome.page  # noqa: B018 - writes the report
        finally:
            self._write_exports(outcome.model)

    def _write_exports(self, model: ReportModel) -> None:
        if not (self.sarif or self.junit or self.openreports or self.dot):
            return

        from pytest_k8sha.results.formats import exports

        exports.write(
            model, sarif=self.sarif, junit=self.junit, openreports=self.openreports, dot=self.dot
        )

    def _print(self, outcome: RunOutcome, code: int, listed: ReportModel | None) -> None:
        """Prints the result as JSON or as a summary. ``listed`` is the part of the run whose list has been printed."""
        if self.as_json:
            from pytest_k8sha.results import as_json

            report = as_json(outcome.model, outcome.before, outcome.exceptions)
            paths = {"record": str(outcome.record), "page": str(outcome.page)}
            if outcome.hidden:
                report["not_checked_again"] = [asdict(entry) for entry in outcome.hidden]
            console.dump({"exit_code": code, **paths, **report})
            return

        arguments = recorded_run.arguments([outcome.record], self.exceptions)
        notes = [_KEPT_NOTE] if self.keep else []
        outcome.show(
            code=code, details=self.details, arguments=arguments, notes=notes, listed=listed
        )


def _ended_unexplained(pytest_code: int, code: int, model: ReportModel | None) -> bool:
    """Returns whether pytest ended early, for a reason that only its own output shows."""
    if code in {0, 1, NOTHING_EVALUATED, INTERRUPTED}:
        return False
    if pytest_code == pytest_process.USAGE_ERROR:  # pytest prints that even when it is quiet
        return False
    return not (model and model.missing)
