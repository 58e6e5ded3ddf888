"""The pytest plugin. Every pytest run imports this module, so it imports almost nothing.

A run that names no cluster and uses no fixture of this plugin only passes through the few hooks of this module.
`activation.activate` imports everything else and registers the other hooks.

Start with `fixtures` for what tests use, and `session` for the state of a run.
"""

from __future__ import annotations

import sys
from collections.abc import Generator, Sequence
from typing import Any

import pytest

from pytest_k8sha.plugin import fixtures
from pytest_k8sha.plugin.fixtures import *  # noqa: F403 - pytest finds a plugin's fixtures in its module
from pytest_k8sha.plugin.fixtures import _k8sha, _k8sha_target  # noqa: F401
from pytest_k8sha.plugin.options import MARKERS, SELECTION_MARKERS, add_options, named

__all__ = sorted(
    name
    for name, item in vars(fixtures).items()
    if getattr(item, "__module__", "") == fixtures.__name__
)

_TOOLS = ["pytest_k8sha.whatif.plugin.hooks", "pytest_k8sha.drills.plugin.hooks"]
"""The tools that are plugins of their own. They have no entry points, so that ``-p k8sha`` and ``-p no:k8sha`` apply to
them too."""

ROOT_FIXTURE = "_k8sha"
"""Every fixture of this plugin depends on it, so a test uses the plugin if this is in its fixture closure. A project's
own fixture with the same name as one of ours, such as ``cluster``, does not depend on it."""

_BLOCKS = "pytest_k8sha.core.assertions.blocks"
"""Until this module is imported, no test has created one of our context managers."""


def pytest_addoption(parser: pytest.Parser, pluginmanager: pytest.PytestPluginManager) -> None:
    add_options(parser)
    # With `pytest_plugins`, pytest would search the entry points of all packages again, for each tool.
    for name in _TOOLS:
        pluginmanager.import_plugin(name)


def pytest_addhooks(pluginmanager: pytest.PytestPluginManager) -> None:
    from pytest_k8sha.plugin import hookspecs, tool_hookspecs

    pluginmanager.add_hookspecs(hookspecs)
    pluginmanager.add_hookspecs(tool_hookspecs)


@pytest.hookimpl(trylast=True)
def pytest_configure(config: pytest.Config) -> None:
    for marker in MARKERS:
        config.addinivalue_line("markers", marker)
    for name, description in SELECTION_MARKERS.items():
        config.addinivalue_line("markers", f"{name}: {description}")

    # With --help, pytest has no arguments.
    arguments = getattr(config, "args", ())
    if config.option.pyargs and any(name.startswith("pytest_k8sha.") for name in arguments):
        from pytest_k8sha.plugin.collection.bundled_suites import resolve_pyargs

        resolve_pyargs(config)
    if arguments:
        _prepare_suites(config)

    if config.getoption("htmlpath", default=None):
        from pytest_k8sha.plugin.output.html_page import NAME, PageReference

        config.pluginmanager.register(PageReference(), NAME)
    if named(config):
        from pytest_k8sha.plugin.activation import activate

        activate(config)


def _prepare_suites(config: pytest.Config) -> None:
    """Prepares the collection of the bundled suites, if they are among the arguments."""
    start = config.invocation_params.dir
    files = {argument.partition("::")[0] for argument in config.args}
    if not any("suites" in (start / file).resolve().parts for file in files):
        return  # without importing anything

    from pytest_k8sha.plugin.collection import bundled_suites

    if bundled_suites.names_suites(config):
        from pytest_k8sha.plugin.collection.suite_files import UnselectedFiles

        config.pluginmanager.register(UnselectedFiles(config), "k8sha-unselected-files")


@pytest.hookimpl(tryfirst=True)
def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if ROOT_FIXTURE in metafunc.fixturenames or hasattr(metafunc.function, "__k8sha_check__"):
        from pytest_k8sha.plugin.collection.parametrise import generate

        generate(metafunc)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Rejects a search or an experiment that would not run. Also applies ``NODE[``, the prefix that ``--skip``
    passes to pytest, to a test without parameters."""
    for item in items:
        if any(marker.name.startswith("k8sha_") for marker in item.iter_markers()):
            from pytest_k8sha.plugin.collection.marker_checks import check_markers

            check_markers(item, uses_plugin=ROOT_FIXTURE in getattr(item, "fixturenames", ()))

        is_unittest = type(item).__name__ == "TestCaseFunction"
        is_searchable = not is_unittest and ROOT_FIXTURE in getattr(item, "fixturenames", ())
        if not is_searchable and item.get_closest_marker("k8sha_search"):
            raise pytest.UsageError(
                f"{item.nodeid}: k8sha_search needs a test function that uses the fixture `cluster`"
            )

        # Other projects have a marker of this name too, so only one with an experiment file is ours.
        marker = item.get_closest_marker("chaos")
        has_file = marker and any(
            str(name).endswith((".yaml", ".yml", ".json")) for name in marker.args
        )
        if has_file and ROOT_FIXTURE not in getattr(item, "fixturenames", ()):
            raise pytest.UsageError(
                f"{item.nodeid}: the marker chaos needs a test that uses the fixture `cluster` or `fleet`"
            )

    prefixes = set(config.getoption("deselect") or ())
    skipped = [item for item in items if f"{item.nodeid}[" in prefixes]
    if skipped:
        config.hook.pytest_deselected(items=skipped)
        items[:] = [item for item in items if item not in skipped]


def pytest_runtest_logstart() -> None:
    if _BLOCKS in sys.modules:
        sys.modules[_BLOCKS].forget()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Describes the test to its measurements. A probe can start without any fixture."""
    if _BLOCKS in sys.modules or ROOT_FIXTURE in getattr(item, "fixturenames", ()):
        from pytest_k8sha.experiments.probes.fault_events import measured_test
        from pytest_k8sha.plugin.item_state import case_of, is_search

        case = case_of(item)
        measured_test.fixtures = getattr(item, "funcargs", {})  # pytest fills it during the set-up
        measured_test.needs_fault = case is None or not (case.spec or is_search(item))
        measured_test.has_measured_fault = False


@pytest.hookimpl(wrapper=True, trylast=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
    """Fails a test that never entered one of our context managers, or ignored the result of a measurement."""
    __tracebackhide__ = True
    has_failed = True
    try:
        yield
        has_failed = False
    finally:
        if _BLOCKS in sys.modules:
            from pytest_k8sha.plugin.fixture_support.forgotten_steps import conclude

            conclude(item, has_failed=has_failed)


@pytest.hookimpl(wrapper=True, trylast=True)
def pytest_runtest_teardown() -> Generator[None]:
    """Checks the measurements that a fixture has kept running during the test."""
    __tracebackhide__ = True
    yield
    if _BLOCKS in sys.modules:
        sys.modules[_BLOCKS].run_checks()


def pytest_report_teststatus(report: Any) -> Any:
    """Shows a drill as inconclusive where pytest would say failed. A drill does not activate the plugin."""
    is_inconclusive = ("k8sha.verdict", "inconclusive") in getattr(report, "user_properties", ())
    if not (is_inconclusive and report.failed and report.when == "call"):
        return None

    from pytest_k8sha.plugin.output.inconclusive import CATEGORY

    return CATEGORY


@pytest.hookimpl(tryfirst=True)
def pytest_terminal_summary(terminalreporter: Any) -> None:
    if terminalreporter.stats.get("inconclusive"):
        from pytest_k8sha.plugin.output.inconclusive import show

        show(terminalreporter)


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Any) -> None:
    """Called by xdist in its controller, for each worker."""
    from pytest_k8sha.plugin.parallel.xdist import send_rendezvous_path

    send_rendezvous_path(node)


@pytest.hookimpl(optionalhook=True, tryfirst=True)
def pytest_xdist_node_collection_finished(node: Any, ids: Sequence[str]) -> None:  # noqa: ARG001 - xdist's name
    """Called by xdist in its controller when a worker has collected, before any test starts."""
    from pytest_k8sha.plugin.activation import serve

    serve(node.config)
