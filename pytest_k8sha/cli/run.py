"""``k8sha run``: pytest as a child process on the suites, then a short summary."""

from __future__ import annotations

import os
import re
import sys
import tempfile
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pytest_k8sha._moved import keep_earlier_names
from pytest_k8sha.cli import options, recorded_run
from pytest_k8sha.cli.app import INTERRUPTED, NOTHING_EVALUATED

if TYPE_CHECKING:
    from collections.abc import Iterable

    from pytest_k8sha.reports.model import ReportModel

OUT = Path("k8sha-out")
RECORD = "record.jsonl"
IMPACTS = ("observe", "rehearse", "exercise", "disrupt")
FAIL_ON = ("new", "critical", "high", "any")
_PYTEST_ARGS = "k8sha.pytest"

INI = """\
# Written by `k8sha run`, so that the surrounding project's configuration does not apply.
[pytest]
cache_dir = {cache}
addopts = --import-mode=importlib --strict-markers --tb=short{quiet}
"""
QUIET = (
    " -qq --no-header --no-summary -p no:k8sha-terminal -p no:hypothesispytest"
    " -p pytest_k8sha.plugin.progress_view -p pytest_k8sha.plugin.fast_exit"
)
"""Options for the bundled suites. The report and the summary replace pytest's failure output. The Hypothesis plugin is
disabled: no suite needs it, and it spends a third of a second on imports at the end of each run."""


class WithRest(click.Command):
    """A command that stores the arguments after ``--`` in the context, under `_PYTEST_ARGS`."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        rest: list[str] = []
        if "--" in args:
            at = args.index("--")
            args, rest = args[:at], args[at + 1 :]
        ctx.meta[_PYTEST_ARGS] = rest
        return super().parse_args(ctx, args)


@dataclass
class Selection:
    """The folders, files or node ids that pytest runs. ``bundled`` means that all of them ship with the package."""

    paths: list[str] = field(default_factory=list)
    bundled: bool = True
    skipped: list[str] = field(default_factory=list)
    """Node ids with absolute paths."""

    @property
    def root(self) -> Path:
        from pytest_k8sha.settings import bundled

        return bundled("suites").parent if self.bundled else Path.cwd()


@click.command("run", cls=WithRest, options_metavar="[OPTIONS]")
@click.argument("what", nargs=-1, metavar="[SUITE|CHECK|PATH]… [-- PYTEST ARGUMENTS]")
@options.clusters
@click.option("--suite", multiple=True, metavar="NAME[,NAME]", help="A bundled suite. Repeatable.")
@click.option("--check", multiple=True, metavar="ID[,ID]", help="A check, such as TEN-ACC-004. Repeatable.")
@click.option("--skip", multiple=True, metavar="ID[,ID]", help="A check to skip. Repeatable.")
@options.teams
@options.team_label
@click.option(
    "--impact",
    type=click.Choice(IMPACTS),
    help="The highest impact that a check may have; checks above it are not evaluated.",
)
@click.option(
    "--out",
    type=click.Path(path_type=Path, file_okay=False),
    default=OUT,
    show_default=True,
    help="The folder for the record and the report.",
)
@click.option(
    "--compare",
    type=click.Path(path_type=Path),
    metavar="EARLIER",
    help="The record of an earlier run, or its folder, to compare with in the report.",
)
@options.exceptions
@options.exports
@click.option(
    "--fail-on",
    type=click.Choice(FAIL_ON),
    default="any",
    show_default=True,
    help="What causes exit code 1: findings that are not in the earlier record, findings of a severity, or any."
    " Without --compare, the earlier record is the last complete one in the --out folder.",
)
@click.option(
    "-n",
    "workers",
    metavar="N",
    help="The number of pytest-xdist workers, or auto. By default, if xdist is installed, several clusters are"
    " checked in parallel; 0 checks them sequentially.",
)
@click.option("--keep", is_flag=True, help="Keep the clusters after the run; `k8sha down NAME` deletes one.")
@click.option("-v", "--verbose", is_flag=True, help="Show each failure in pytest's own output as well.")
@click.option("--details", is_flag=True, help="Print the result in full, instead of on one screen.")
@options.as_json
@options.debug
def run(
    what: tuple[str, ...],
    *,
    cluster: tuple[str, ...],
    fleet: Path | None,
    suite: tuple[str, ...],
    check: tuple[str, ...],
    skip: tuple[str, ...],
    team: tuple[str, ...],
    namespace: tuple[str, ...],
    team_label: tuple[str, ...],
    impact: str | None,
    out: Path,
    compare: Path | None,
    exceptions: Path | None,
    sarif: Path | None,
    junit: Path | None,
    fail_on: str,
    workers: str | None,
    keep: bool,
    verbose: bool,
    details: bool,
    as_json: bool,
) -> None:
    """Run the suites on a fleet and write the report.

    Without arguments: every bundled suite on two local clusters, east (configured correctly) and west (misconfigured,
    so that checks fail there). Clusters that `k8sha up` keeps are reused if name and options match.

    \b
    Exit code: 0 every evaluated check passed or its findings are accepted, 1 a check failed or was inconclusive, 2
    usage, 3 environment, 5 no check was evaluated, 130 interrupted. --fail-on narrows what causes 1.
    """
    from pytest_k8sha import _process
    from pytest_k8sha.cli import console
    from pytest_k8sha.cli.run_outcome import Outcome, last_whole
    from pytest_k8sha.providers.registry import Registry
    from pytest_k8sha.reports import load
    from pytest_k8sha.safety.hash_chain import files

    if workers is not None:
        _check_workers(workers)
    spec = options.read_fleet(cluster, fleet, Registry())  # validate before anything starts
    selection = select(what, suites=options.split(suite), checks=options.split(check), skip=options.split(skip))
    pytest_args = pytest_arguments()
    if workers is None and selection.bundled and not pytest_args:
        workers = _default_workers(len(spec.clusters))
    earlier = files(compare) if compare else []
    accepted = options.read_exceptions(exceptions)
    quiet = selection.bundled and not verbose
    _check_state()
    folder, archived = _prepare_output(out, quiet=quiet)
    # An earlier record in the same folder has just been archived.
    earlier = [archived if archived and file.absolute() == folder / RECORD else file.absolute() for file in earlier]
    if fail_on == "new" and not compare:
        earlier = last_whole(archived)
    argv = [
        *_pytest(folder, selection),
        *[f"--k8sha-cluster={text}" for text in cluster],
        *([] if cluster else [f"--k8sha-fleet={fleet or options.demo_fleet()}"]),
        *[f"--k8sha-namespace={name}" for name in namespace],
        *[f"--k8sha-team={name}" for name in team],
        *[f"--k8sha-team-label={key}" for key in team_label],
        *([f"--k8sha-impact={impact}"] if impact else []),
        f"--k8sha-out={folder}",
        *["-p", "no:k8sha-todo-list"],
        *[f"--k8sha-compare={file}" for file in earlier],
        *(["--k8sha-keep=always"] if keep else []),
        *(["-n", workers] if workers is not None else []),
        *pytest_args,
    ]
    record = folder / RECORD
    code, interrupted = _process.interactive(argv, env=_environment(), stdout_to_stderr=as_json)
    # A usage error occurs before the first line is written, so an existing record belongs to another run.
    model = load([record]) if record.exists() and code != 4 else None
    outcome = Outcome(record, model, fail_on, earlier, accepted) if model else None
    finished = exit_code(code, model, interrupted=interrupted) in {0, 1, NOTHING_EVALUATED, INTERRUPTED}
    if quiet and not finished and code != 4 and not (model and model.missing):
        console.note("pytest did not finish; --verbose shows its output")
    if outcome is None:
        if as_json:
            console.dump({"exit_code": exit_code(code, None, interrupted=interrupted), "record": None, "page": None})
        sys.exit(exit_code(code, None, interrupted=interrupted))
    if code < 0:
        console.note(f"pytest was killed by signal {-code}; `k8sha recover` removes what it left behind")
    if sarif or junit:
        from pytest_k8sha.reports import exports

        exports.write(outcome.model, sarif=sarif, junit=junit)
    final_code = outcome.exit_code(exit_code(code, model, interrupted=interrupted))
    if as_json:
        from pytest_k8sha.reports import as_json as data

        report = data(outcome.model, outcome.before, outcome.exceptions)
        console.dump({"exit_code": final_code, "record": str(record), "page": str(outcome.page), **report})
    else:
        notes = ["the clusters are kept: `k8sha status` lists them, `k8sha down NAME` deletes one"] if keep else []
        outcome.show(
            code=final_code, details=details, arguments=recorded_run.arguments([record], exceptions), notes=notes
        )
    sys.exit(final_code)


_GROUP = re.compile("[A-Z]{3}-[A-Z]{3}")
"""All checks whose id starts like this, such as ``AVL-DBS``."""


def select(
    arguments: Iterable[str], *, suites: Iterable[str] = (), checks: Iterable[str] = (), skip: Iterable[str] = ()
) -> Selection:
    """Resolves suite names, check ids and paths. Without any, selects every bundled suite.

    Check ids are looked up in the given suites and paths, or in every bundled suite. Raises `UsageError` with the
    closest valid name.
    """
    from pytest_k8sha.checks.catalogue import ID_PATTERN
    from pytest_k8sha.errors import EnvironmentFailure, UsageError
    from pytest_k8sha.settings import bundled

    suite_paths = {path.name: path for path in sorted(bundled("suites").iterdir()) if any(path.glob("test_*.py"))}
    selection = Selection()
    ids = list(checks)
    for name in suites:
        if name not in suite_paths:
            raise UsageError("unknown suite", value=name, allowed=suite_paths)
        selection.paths.append(str(suite_paths[name]))
    for argument in arguments:
        if argument in suite_paths:
            selection.paths.append(str(suite_paths[argument]))
        elif ID_PATTERN.fullmatch(argument) or _GROUP.fullmatch(argument):
            ids.append(argument)
        elif Path(argument.partition("::")[0]).exists():
            selection.paths.append(argument)
            selection.bundled = False
        else:
            raise UsageError("not a suite, a check id or a path", value=argument, allowed=suite_paths)
    selection.paths = list(dict.fromkeys(selection.paths)) or [str(path) for path in suite_paths.values()]
    if not selection.paths:
        raise EnvironmentFailure(
            "this installation has no bundled suites", remedy="reinstall it from its source folder or wheel"
        )
    skip = list(skip)
    if skip:  # only then, because this imports the user's test files
        selection.skipped = _nodes(skip, selection.paths)
    if ids:
        selection.paths = _nodes(ids, selection.paths)
    return selection


def _nodes(ids: Iterable[str], paths: Iterable[str]) -> list[str]:
    """Returns the node ids of the checks and groups. Raises `UsageError` for an id that is in none of the paths."""
    from pytest_k8sha.checks.catalogue import Catalogue
    from pytest_k8sha.errors import UsageError

    nodes = Catalogue.of(Path(path.partition("::")[0]) for path in paths).nodes
    groups = {check: [name for name in nodes if name.rpartition("-")[0] == check] for check in ids}
    ids = [name for check, group in groups.items() for name in group or [check]]
    for check in ids:
        if check not in nodes:
            raise UsageError("unknown check", value=check, allowed=nodes, remedy="`k8sha catalog` lists them")
    return [nodes[check] for check in dict.fromkeys(ids)]


def exit_code(pytest_code: int, model: ReportModel | None, *, interrupted: bool = False) -> int:
    """Derives the command's exit code from pytest's and from the record.

    pytest: 0 passed, 1 failed, 2 interrupted (also a collection error), 3 internal error, 4 usage, 5 nothing collected;
    a negative number is the signal that killed it. An inconclusive check counts as failed, and so does a truncated
    record.
    """
    if pytest_code < 0:
        return 128 - pytest_code
    if pytest_code == 2:
        # Without Ctrl-C or any result, this was a collection error.
        return INTERRUPTED if interrupted or (model and model.interrupted and model.results) else 2
    if pytest_code == 0 and model and (model.totals.failed or model.totals.inconclusive or model.crashed):
        return 1
    if pytest_code in {0, 5} and model and model.totals.not_evaluated == model.totals.total > 0:
        return NOTHING_EVALUATED
    return {0: 0, 1: 1, 3: 3, 4: 2, 5: 2}.get(pytest_code, pytest_code if pytest_code > 5 else 3)


def _default_workers(clusters: int) -> str | None:
    """Returns the number of workers: one per cluster, limited by the cores. None if one process is enough."""
    from importlib.util import find_spec

    workers = min(clusters, os.cpu_count() or 1)
    return str(workers) if workers > 1 and find_spec("xdist") else None


def _check_state() -> None:
    """Raises `EnvironmentFailure` if the state folder is not writable."""
    from pytest_k8sha.errors import EnvironmentFailure
    from pytest_k8sha.settings import Settings

    runs = Settings.from_environment().runs
    try:
        runs.mkdir(mode=0o700, parents=True, exist_ok=True)
        with tempfile.TemporaryFile(dir=runs) as file:
            file.write(b"0")
    except OSError as error:
        raise EnvironmentFailure(
            f"{runs} cannot be written ({error.strerror})",
            remedy="free space there, or set K8SHA_STATE to another folder",
        ) from error


def _check_workers(workers: str) -> None:
    from importlib.util import find_spec

    from pytest_k8sha.errors import UsageError

    if workers != "auto" and not workers.isdigit():
        raise UsageError("-n takes a number or auto", value=workers)
    if find_spec("xdist") is None:
        raise UsageError("-n needs pytest-xdist", remedy="pip install pytest-xdist")


def pytest_arguments() -> list[str]:
    """Returns the arguments after ``--`` of a `WithRest` command."""
    return list(click.get_current_context().meta[_PYTEST_ARGS])


def quiet_pytest(folder: Path, chosen: Selection) -> tuple[list[str], dict[str, str]]:
    """Writes a pytest configuration into ``folder``, and returns the command line and environment that use it."""
    return _pytest(_prepare_output(folder, quiet=True)[0], chosen), _environment()


def _prepare_output(out: Path, *, quiet: bool) -> tuple[Path, Path | None]:
    """Creates the output folder with pytest's configuration. Returns it and the new path of an earlier record. Raises
    `EnvironmentFailure`."""
    from pytest_k8sha.errors import EnvironmentFailure
    from pytest_k8sha.safety.hash_chain import refuse_busy

    folder = Path(os.path.abspath(out))  # noqa: PTH100 - without "..", which pytest keeps in the names of its own files
    refuse_busy(folder / RECORD)
    try:
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "pytest.ini").write_text(INI.format(cache=folder / ".cache", quiet=QUIET if quiet else ""))
        archived = _archive(folder / RECORD)
    except OSError as error:
        raise EnvironmentFailure(
            f"{folder} cannot be written ({error.strerror})", remedy="name another folder with --out"
        ) from error
    return folder, archived


def _archive(record: Path) -> Path | None:
    """Archives an earlier record under its date, because it is evidence. Deletes the earlier report."""
    from pytest_k8sha import _clock

    moved = None
    if record.exists():
        earlier = record.parent / "earlier"
        earlier.mkdir(exist_ok=True)
        moved = record.rename(earlier / f"{record.stem}-{_clock.wall():%Y%m%d-%H%M%S-%f}{record.suffix}")
    (record.parent / "index.html").unlink(missing_ok=True)
    return moved


def _pytest(folder: Path, chosen: Selection) -> list[str]:
    from importlib.metadata import entry_points

    from pytest_k8sha.settings import bundled

    installed = any(point.value == "pytest_k8sha.plugin" for point in entry_points(group="pytest11"))
    # The user's own tests use the configuration that pytest finds for them.
    config_args = ["-c", str(folder / "pytest.ini"), f"--confcutdir={bundled('suites')}"] if chosen.bundled else []
    root = [f"--rootdir={chosen.root}"] if chosen.bundled or chosen.skipped else []
    return [
        sys.executable,
        "-m",
        "pytest",
        *([] if installed else ["-p", "pytest_k8sha.plugin"]),
        *config_args,
        *root,
        *[f"--deselect={os.path.relpath(node, chosen.root)}" for node in chosen.skipped],
        *chosen.paths,
    ]


def _environment() -> dict[str, str]:
    """Returns the environment without variables that would silently change how the child pytest runs."""
    package = Path(__file__).resolve().parents[2]
    path = os.pathsep.join(filter(None, [os.environ.get("PYTHONPATH"), str(package)]))
    hidden = {"PYTEST_ADDOPTS", "PYTEST_CURRENT_TEST"}
    return {**{k: v for k, v in os.environ.items() if k not in hidden}, "PYTHONPATH": path}


keep_earlier_names(__name__)
