"""The pytest child process of a command: its folder, command line, environment and exit code."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Callable, Sequence
from contextlib import closing
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock, temporary
from pytest_k8sha.core.errors import UsageError, write_errors
from pytest_k8sha.core.exit_codes import INTERRUPTED, NOTHING_EVALUATED
from pytest_k8sha.core.runtime import checks_done, processes
from pytest_k8sha.core.runtime.pytest_command import (
    MEMORY_PLUGIN,
    PLUGIN,
    UNUSED_BY_CHECKS,
    disable_plugins,
    inherited_environment,
    pytest_command,
)
from pytest_k8sha.core.settings import Settings, bundled

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.runs.selection import Selection

RECORD = "record.jsonl"
NO_TESTS_SELECTED = 5
USAGE_ERROR = 4
"""pytest's exit code for invalid options."""

INI = """\
# Written by `k8sha run`, so that the surrounding project's configuration does not apply.
[pytest]
cache_dir = {cache}
addopts = --import-mode=importlib --strict-markers --tb=short{quiet}
"""
QUIET = (
    " -qq --no-header --no-summary -p no:k8sha-terminal -p no:hypothesispytest"
    f" -p pytest_k8sha.plugin.output.progress_view -p {MEMORY_PLUGIN}"
)
"""Options for the bundled suites. The report and the summary replace pytest's failure output. The Hypothesis plugin is
disabled: no suite needs it, and it spends a third of a second on imports at the end of each run."""

UNUSED_PLUGINS = tuple(disable_plugins(*UNUSED_BY_CHECKS))
"""Saves their imports in a run of the built-in checks without workers."""


def exit_code(pytest_code: int, model: ReportModel | None, *, interrupted: bool = False) -> int:
    """Derives the command's exit code from pytest's and from the record.

    pytest: 0 passed, 1 failed, 2 interrupted (also a collection error), 3 internal error, 4 usage, 5 nothing collected;
    a negative number is the signal that killed it. An inconclusive check counts as failed, and so does a truncated
    record.
    """
    if pytest_code < 0:
        return 128 - pytest_code  # as a shell reports a signal

    if pytest_code == 2:
        # After Ctrl-C during the rehearsal of patches, the record has all checks, and does not count as interrupted.
        if interrupted or (model and model.results and (model.interrupted or model.patches)):
            return INTERRUPTED
        return 2  # without Ctrl-C or any result, this was a collection error

    if model:
        totals = model.totals
        if pytest_code == 0 and (totals.failed or totals.inconclusive or model.crashed):
            return 1
        if pytest_code in {0, NO_TESTS_SELECTED} and totals.not_evaluated == totals.total > 0:
            return NOTHING_EVALUATED

    if pytest_code in {USAGE_ERROR, NO_TESTS_SELECTED}:
        return 2
    return pytest_code


def default_workers(clusters: int) -> str | None:
    """Returns the number of workers: one per cluster, limited by the cores. None if one process is enough."""
    workers = min(clusters, processes.usable_cores())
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
    """Raises `UsageError` if the value of ``-n`` is invalid, or pytest-xdist is not installed."""
    if workers != "auto" and not workers.isdigit():
        raise UsageError("-n takes a number or auto", value=workers)
    if find_spec("xdist") is None:
        raise UsageError("-n needs pytest-xdist", remedy="pip install pytest-xdist")


def quiet_pytest(
    folder: Path, chosen: Selection, arguments: Sequence[str] = ()
) -> tuple[list[str], dict[str, str]]:
    """Writes a pytest configuration into ``folder``, and returns the command line and environment that use it."""
    folder, _ = prepare_output(folder, quiet=True)
    return command_line(folder, chosen, arguments), environment()


def prepare_output(out: Path, *, quiet: bool) -> tuple[Path, Path | None]:
    """Creates the output folder with pytest's configuration. Returns it and the new path of an earlier record. Raises
    `EnvironmentFailure`."""
    from pytest_k8sha.core.safety.hash_chain import refuse_busy

    folder = Path(os.path.abspath(out))  # noqa: PTH100 - without "..", which pytest keeps in the names of its own files
    refuse_busy(folder / RECORD)
    with write_errors(folder, remedy="name another folder with --out"):
        folder.mkdir(parents=True, exist_ok=True)
        ini = INI.format(cache=folder / ".cache", quiet=QUIET if quiet else "")
        (folder / "pytest.ini").write_text(ini)
        archived = _archive(folder / RECORD)
    return folder, archived


def _archive(record: Path) -> Path | None:
    """Archives an earlier record under its date, because it is evidence. Deletes the earlier report."""
    archived = None
    if record.exists():
        folder = record.parent / "earlier"
        folder.mkdir(exist_ok=True)
        name = f"{record.stem}-{clock.wall():%Y%m%d-%H%M%S-%f}{record.suffix}"
        archived = record.rename(folder / name)

    (record.parent / "index.html").unlink(missing_ok=True)
    return archived


def command_line(folder: Path, chosen: Selection, arguments: Sequence[str] = ()) -> list[str]:
    """Returns the command that runs a selection, with further ``arguments``. See `prepare_output` for ``folder``."""
    # pytest compares prefixes, so without the bracket it would also deselect tests with longer names.
    deselected = [f"--deselect={os.path.relpath(node, chosen.root)}[" for node in chosen.skipped]
    # Scenarios test an example application, and not the user's. pytest still collects a file that is named.
    ignored = [f"--ignore={path}" for path in sorted(bundled("suites").glob("*/test_scenarios.py"))]
    plugins = [] if _is_plugin_installed() else [PLUGIN]
    # The user's own tests use the configuration that pytest finds for them.
    ini = folder / "pytest.ini" if chosen.bundled else None
    # The node ids of --deselect are relative to the rootdir.
    rootdir = chosen.root if chosen.bundled or chosen.skipped else None

    return pytest_command(
        [*ignored, *deselected, *chosen.paths, *arguments],
        plugins=plugins,
        suites_ini=ini,
        # The built-in checks report findings, and rewriting slows every import.
        rewrite_assertions=not chosen.built_in,
        rootdir=rootdir,
    )


def _is_plugin_installed() -> bool:
    """Returns whether pytest loads the plugin by itself, through its entry point."""
    from importlib.metadata import entry_points

    return any(point.value == PLUGIN for point in entry_points(group="pytest11"))


def run(
    argv: list[str],
    chosen: Selection,
    *,
    stdout_to_stderr: bool,
    before_patches: Callable[[], None] | None = None,
) -> tuple[int, bool]:
    """Runs a `command_line` in this terminal. Returns pytest's exit code, and whether the user interrupted it.

    ``before_patches`` is called if pytest has recorded all checks, and is about to rehearse patches.
    """
    with temporary.folder() as scratch, closing(checks_done.Listener()) as listener:
        env = environment()
        if chosen.bundled:  # the tmp_path of a user's tests stays where the user expects it
            env["PYTEST_DEBUG_TEMPROOT"] = str(scratch)

        pass_fds = []
        if before_patches:
            env[checks_done.VARIABLE] = str(listener.descriptor)
            pass_fds.append(listener.descriptor)

        def meanwhile() -> None:
            if before_patches:
                listener.wait(before_patches)

        return processes.interactive(
            argv,
            env=env,
            stdout_to_stderr=stdout_to_stderr,
            pass_fds=pass_fds,
            meanwhile=meanwhile,
        )


def environment() -> dict[str, str]:
    """Returns the environment of the child, which can import this package even if it is not installed."""
    env = inherited_environment()
    package_parent = str(Path(__file__).resolve().parents[2])
    if env.get("PYTHONPATH"):
        env["PYTHONPATH"] = env["PYTHONPATH"] + os.pathsep + package_parent
    else:
        env["PYTHONPATH"] = package_parent
    return env
