"""Builds the command line and the environment of a pytest child process.

`k8sha run`, `k8sha nightly`, the verify step of a drill and the rehearsal of patches each start one.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable
from pathlib import Path

from pytest_k8sha.core.settings import bundled

PLUGIN = "pytest_k8sha.plugin"

RESULTS_PLUGIN = "k8sha-results"
"""Writes the record."""
TERMINAL_PLUGIN = "k8sha-terminal"
"""Prints the summary of verdicts."""
REPORT_PLUGIN = "k8sha-report"
"""Disabling it omits the HTML report."""
TODO_LIST_PLUGIN = "k8sha-todo-list"
"""Disabling it omits the problems from the summary."""
HYPOTHESIS_PLUGIN = "hypothesispytest"
"""No bundled check needs it, and it spends a third of a second on imports at the end of each run."""
MEMORY_PLUGIN = "pytest_k8sha.plugin.memory"
"""Frees memory during a run of the bundled checks, and saves the garbage collection at its end."""
HTML_PLUGINS = ("html", "html_fixtures", "metadata")
"""pytest-html and its dependency. They import a template engine at the start of each run."""
UNUSED_BY_CHECKS = ("unittest", "xdist", "xdist.looponfail", *HTML_PLUGINS)
"""The plugins that the built-in checks do not need in a run without workers. Disabling them saves their imports."""


def pytest_command(
    arguments: Iterable[str],
    *,
    plugins: Iterable[str] = (),
    suites_ini: Path | None = None,
    rewrite_assertions: bool = True,
    rootdir: Path | None = None,
) -> list[str]:
    """Returns the command that runs pytest in this interpreter. It ends with ``arguments``, the tests and options.

    ``plugins`` are modules to load. ``suites_ini`` is the configuration file for a run of only bundled checks: the
    configuration and the ``conftest.py`` of a surrounding project then do not apply.
    """
    argv = [sys.executable, "-m", "pytest"]
    for plugin in plugins:
        argv += ["-p", plugin]

    if suites_ini:
        argv += ["-c", str(suites_ini), f"--confcutdir={bundled('suites')}"]
    if not rewrite_assertions:
        argv.append("--assert=plain")
    if rootdir:
        argv.append(f"--rootdir={rootdir}")

    return [*argv, *arguments]


def k8sha_options(**values: object) -> list[str]:
    """Returns the plugin's options: ``team_label=["a", "b"]`` gives ``--k8sha-team-label=a --k8sha-team-label=b``.

    None omits an option. An empty string is passed on, so that it is not mistaken for an absent filter.
    """
    options = []
    for name, value in values.items():
        option = "--k8sha-" + name.replace("_", "-")
        if isinstance(value, (list, tuple)):
            options += [f"{option}={item}" for item in value]
        elif value is not None:
            options.append(f"{option}={value}")
    return options


def disable_plugins(*names: str) -> list[str]:
    """Returns the options that disable pytest plugins."""
    options = []
    for name in names:
        options += ["-p", f"no:{name}"]
    return options


def inherited_environment() -> dict[str, str]:
    """Returns this process's environment, without the variables that would silently change how the child runs."""
    hidden = {"PYTEST_ADDOPTS", "PYTEST_CURRENT_TEST"}
    return {name: value for name, value in os.environ.items() if name not in hidden}
