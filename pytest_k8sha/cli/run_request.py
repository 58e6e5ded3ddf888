"""What ``k8sha run`` and ``k8sha whatif`` share: run pytest, write the exports, and print the result."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.cli import console, options, pytest_process, recorded_run
from pytest_k8sha.cli.app import INTERRUPTED, NOTHING_EVALUATED
from pytest_k8sha.cli.run_outcome import Outcome, last_whole

if TYPE_CHECKING:
    from pytest_k8sha.cli.check_selection import Selection


@dataclass(frozen=True, kw_only=True)
class RunRequest:
    """The values of the command's options, by their names. ``plugin_options`` are further options for pytest."""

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
    ) -> tuple[int, Outcome | None]:
        """Returns the exit code, and the outcome if the run wrote a record."""
        from pytest_k8sha.clusters.providers.registry import Registry
        from pytest_k8sha.core import processes, signals, temporary
        from pytest_k8sha.core.safety.hash_chain import files
        from pytest_k8sha.reports import load

        workers = self.workers
        if workers is not None:
            pytest_process.check_workers(workers)

        # validate before anything starts.
        spec = options.read_fleet(self.cluster, self.fleet, Registry())
        if workers is None and selection.bundled and not pytest_args:
            workers = pytest_process.default_workers(len(spec.clusters))

        earlier = files(self.compare) if self.compare else []
        accepted = options.read_exceptions(self.exceptions)
        quiet = selection.bundled and not self.verbose
        pytest_process.check_state()
        folder, archived = pytest_process.prepare_output(self.out, quiet=quiet)
        record = folder / pytest_process.RECORD
        # An earlier record in the same folder has just been archived.
        earlier = [
            archived if archived and file.absolute() == record else file.absolute()
            for file in earlier
        ]
        if self.fail_on == "new" and not self.compare:
            earlier = last_whole(archived)

        unused = (
            pytest_process.UNUSED_PLUGINS
            if quiet and selection.built_in and not pytest_args
            else ()
        )
        argv = [
            *pytest_process.command_line(folder, selection),
            *[f"--k8sha-cluster={text}" for text in self.cluster],
            *([] if self.cluster else [f"--k8sha-fleet={self.fleet or options.demo_fleet()}"]),
            *[f"--k8sha-namespace={name}" for name in self.namespace],
            *[f"--k8sha-team={name}" for name in self.team],
            *[f"--k8sha-team-label={key}" for key in self.team_label],
            *([f"--k8sha-impact={self.impact}"] if self.impact else []),
            f"--k8sha-out={folder}",
            *["-p", "no:k8sha-todo-list"],
            # The arguments may include --k8sha-compare.
            *([] if pytest_args else ["-p", "no:k8sha-report"]),
            *[f"--k8sha-compare={file}" for file in earlier],
            *(["--k8sha-keep=always"] if self.keep else []),
            *(["-n", workers] if workers is not None else unused),
            *[f"--k8sha-check-registry={host}" for host in self.check_registry],
            *self.plugin_options,
            *pytest_args,
        ]
        # pytest keeps the tmp_path of a user's tests where the user expects it.
        with temporary.folder() as scratch:
            env = pytest_process.environment() | (
                {"PYTEST_DEBUG_TEMPROOT": str(scratch)} if selection.bundled else {}
            )
            main = (
                pytest_process.prepare_fork(argv, env)
                if pytest_process.can_fork(selection)
                else None
            )
            code, interrupted = processes.interactive(
                argv, env=env, stdout_to_stderr=self.as_json, main=main
            )

        # A usage error occurs before the first line is written, so an existing record belongs to another run.
        with signals.Interruption(quiet=True) as interruption:
            interruption.hold()  # an interrupted run gets its report too
            model = load([record]) if record.exists() and code != 4 else None
            outcome = Outcome(record, model, self.fail_on, earlier, accepted) if model else None
            try:
                page = outcome and outcome.page
            finally:
                if model and (self.sarif or self.junit or self.openreports or self.dot):
                    from pytest_k8sha.reports import exports

                    exports.write(
                        model,
                        sarif=self.sarif,
                        junit=self.junit,
                        openreports=self.openreports,
                        dot=self.dot,
                    )

        status = pytest_process.exit_code(code, model, interrupted=interrupted)
        finished = status in {0, 1, NOTHING_EVALUATED, INTERRUPTED}
        if quiet and not finished and code != 4 and not (model and model.missing):
            console.note("pytest did not finish; --verbose shows its output")
        if outcome is None:
            if self.as_json:
                console.dump({"exit_code": status, "record": None, "page": None})
            return status, None

        if code < 0:
            console.note(
                f"pytest was killed by signal {-code}; `k8sha recover` removes what it left behind"
            )

        final_code = outcome.exit_code(status)
        if self.as_json:
            from pytest_k8sha.reports import as_json as data

            report = data(outcome.model, outcome.before, outcome.exceptions)
            console.dump(
                {"exit_code": final_code, "record": str(record), "page": str(page), **report}
            )
        else:
            kept = "the clusters are kept: `k8sha status` lists them, `k8sha down NAME` deletes one"
            arguments = recorded_run.arguments([record], self.exceptions)
            outcome.show(
                code=final_code,
                details=self.details,
                arguments=arguments,
                notes=[kept] if self.keep else [],
            )
        return final_code, outcome
