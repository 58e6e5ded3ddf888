"""The pytest child process of a command: its folder, command line, environment and exit code."""

from __future__ import annotations

import os
import runpy
import sys
import tempfile
import threading
from collections.abc import Callable, Mapping, Sequence
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.cli.app import INTERRUPTED, NOTHING_EVALUATED
from pytest_k8sha.core import clock, registry
from pytest_k8sha.core.errors import UsageError, write_errors
from pytest_k8sha.core.processes import usable_cores
from pytest_k8sha.core.settings import Settings, bundled

if TYPE_CHECKING:
    from pytest_k8sha.cli.check_selection import Selection
    from pytest_k8sha.reports.model import ReportModel

RECORD = "record.jsonl"
INI = """\
# Written by `k8sha run`, so that the surrounding project's configuration does not apply.
[pytest]
cache_dir = {cache}
addopts = --import-mode=importlib --strict-markers --tb=short{quiet}
"""
QUIET = (
    " -qq --no-header --no-summary -p no:k8sha-terminal -p no:hypothesispytest"
    " -p pytest_k8sha.plugin.progress_view -p pytest_k8sha.plugin.memory"
)
"""Options for the bundled suites. The report and the summary replace pytest's failure output. The Hypothesis plugin is
disabled: no suite needs it, and it spends a third of a second on imports at the end of each run."""

UNUSED_PLUGINS = ("-p", "no:unittest", "-p", "no:xdist", "-p", "no:xdist.looponfail")
"""Saves their imports in a run of the built-in checks without workers."""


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
        if interrupted or (model and model.interrupted and model.results):
            return INTERRUPTED
        return 2

    if (
        pytest_code == 0
        and model
        and (model.totals.failed or model.totals.inconclusive or model.crashed)
    ):
        return 1
    if pytest_code in {0, 5} and model and model.totals.not_evaluated == model.totals.total > 0:
        return NOTHING_EVALUATED

    return {0: 0, 1: 1, 3: 3, 4: 2, 5: 2}.get(pytest_code, pytest_code if pytest_code > 5 else 3)


def default_workers(clusters: int) -> str | None:
    """Returns the number of workers: one per cluster, limited by the cores. None if one process is enough."""
    workers = min(clusters, usable_cores())
    if workers > 1 and find_spec("xdist"):
        return str(workers)
    return None


def check_state() -> None:
    """Raises `EnvironmentFailure` if the state folder is not writable."""
    runs = Settings.from_environment().runs
    with write_errors(runs, remedy="free space there, or set K8SHA_STATE to another folder"):
        runs.mkdir(mode=0o700, parents=True, exist_ok=True)
        with tempfile.TemporaryFile(dir=runs) as file:
            file.write(b"0")


def check_workers(workers: str) -> None:
    if workers != "auto" and not workers.isdigit():
        raise UsageError("-n takes a number or auto", value=workers)
    if find_spec("xdist") is None:
        raise UsageError("-n needs pytest-xdist", remedy="pip install pytest-xdist")


def quiet_pytest(folder: Path, chosen: Selection) -> tuple[list[str], dict[str, str]]:
    """Writes a pytest configuration into ``folder``, and returns the command line and environment that use it."""
    return command_line(prepare_output(folder, quiet=True)[0], chosen), environment()


def prepare_output(out: Path, *, quiet: bool) -> tuple[Path, Path | None]:
    """Creates the output folder with pytest's configuration. Returns it and the new path of an earlier record. Raises
    `EnvironmentFailure`."""
    from pytest_k8sha.core.safety.hash_chain import refuse_busy

    folder = Path(os.path.abspath(out))  # noqa: PTH100 - without "..", which pytest keeps in the names of its own files
    refuse_busy(folder / RECORD)
    with write_errors(folder, remedy="name another folder with --out"):
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "pytest.ini").write_text(
            INI.format(cache=folder / ".cache", quiet=QUIET if quiet else "")
        )
        archived = _archive(folder / RECORD)
    return folder, archived


def _archive(record: Path) -> Path | None:
    """Archives an earlier record under its date, because it is evidence. Deletes the earlier report."""
    moved = None
    if record.exists():
        earlier = record.parent / "earlier"
        earlier.mkdir(exist_ok=True)
        moved = record.rename(
            earlier / f"{record.stem}-{clock.wall():%Y%m%d-%H%M%S-%f}{record.suffix}"
        )

    (record.parent / "index.html").unlink(missing_ok=True)
    return moved


def command_line(folder: Path, chosen: Selection) -> list[str]:
    from importlib.metadata import entry_points

    installed = any(
        point.value == "pytest_k8sha.plugin" for point in entry_points(group="pytest11")
    )
    # The user's own tests use the configuration that pytest finds for them.
    config_args = (
        ["-c", str(folder / "pytest.ini"), f"--confcutdir={bundled('suites')}"]
        if chosen.bundled
        else []
    )
    root = [f"--rootdir={chosen.root}"] if chosen.bundled or chosen.skipped else []
    return [
        sys.executable,
        "-m",
        "pytest",
        *([] if installed else ["-p", "pytest_k8sha.plugin"]),
        *config_args,
        # They report findings, and rewriting slows every import.
        *(["--assert=plain"] if chosen.built_in else []),
        *root,
        # pytest compares prefixes.
        *[f"--deselect={os.path.relpath(node, chosen.root)}[" for node in chosen.skipped],
        *chosen.paths,
    ]


def can_fork(chosen: Selection) -> bool:
    """Whether pytest can run in a fork of this process, which saves importing the same modules again. The libraries of
    macOS do not support that, and pytest cannot rewrite the assertions of a module that is already imported."""
    return (
        sys.platform == "linux"
        and "pytest" not in sys.modules
        and chosen.built_in
        and threading.active_count() == 1
    )


def prepare_fork(argv: Sequence[str], env: Mapping[str, str]) -> Callable[[], None]:
    """Loads what both processes need, and returns the function that runs a `command_line` in the fork."""
    from pytest_k8sha.reports import merge  # noqa: F401 - the plugin uses much of what it imports
    from pytest_k8sha.rules.check_index import bundled_checks

    registry.systems()
    bundled_checks()

    def main() -> None:
        os.environ.clear()
        os.environ.update(env)
        sys.argv[1:] = argv[3:]
        sys.path[:1] = sys.path[:1] if sys.flags.safe_path else [str(Path.cwd())]
        runpy.run_module("pytest", run_name="__main__", alter_sys=True)

    return main


def environment() -> dict[str, str]:
    """Returns the environment without variables that would silently change how the child pytest runs."""
    package = Path(__file__).resolve().parents[2]
    path = os.pathsep.join(filter(None, [os.environ.get("PYTHONPATH"), str(package)]))
    hidden = {"PYTEST_ADDOPTS", "PYTEST_CURRENT_TEST"}
    return {**{k: v for k, v in os.environ.items() if k not in hidden}, "PYTHONPATH": path}
