"""Finds the bundled suites among the arguments of pytest."""

from __future__ import annotations

from pathlib import Path

import pytest

from pytest_k8sha.core.settings import bundled

PACKAGE = "pytest_k8sha.suites"
"""The name of the suites for ``--pyargs``. This package has the code of the checks, and no test files."""
_INSTALLED = "pytest_k8sha._data.suites"
"""The package that has the test files in a wheel."""


def resolve_pyargs(config: pytest.Config) -> None:
    """Replaces each argument such as ``pytest_k8sha.suites.tenancy`` with the path of its tests."""
    config.args = [_resolve(argument) for argument in config.args]


def _resolve(argument: str) -> str:
    module, separator, test = argument.partition("::")
    module = module.replace(_INSTALLED, PACKAGE)
    if module != PACKAGE and not module.startswith(f"{PACKAGE}."):
        return argument

    names = module.removeprefix(PACKAGE).split(".")
    folder = bundled("suites").joinpath(*names)
    for path in (folder, folder.with_suffix(".py")):
        if path.exists():
            return f"{path}{separator}{test}"

    suites = sorted(path.parent.name for path in bundled("suites").glob("*/__init__.py"))
    raise pytest.UsageError(
        f"not a bundled suite or one of its test files: {module!r}; "
        f"use {PACKAGE}.SUITE, where SUITE is one of {', '.join(suites)}"
    )


def suite_of(file: Path) -> str:
    """Returns the bundled suite that has a test file; empty for any other file."""
    suites = bundled("suites")
    path = file.resolve()
    return path.relative_to(suites).parts[0] if path.is_relative_to(suites) else ""


def names_suites(config: pytest.Config) -> bool:
    """Returns whether one of pytest's arguments is in the bundled suites."""
    return any(path.is_relative_to(bundled("suites")) for path in _paths(config))


def runs_only_suites(config: pytest.Config) -> bool:
    """Returns whether all of pytest's arguments are in the bundled suites."""
    paths = _paths(config)
    return bool(paths) and all(path.is_relative_to(bundled("suites")) for path in paths)


def runs_whole_suite(config: pytest.Config, suite: str) -> bool:
    """Returns whether the arguments have all checks of a bundled suite, and no option deselects any."""
    option = config.option
    if option.keyword or option.markexpr or option.deselect:
        return False
    return any(bundled("suites", suite).is_relative_to(path) for path in _paths(config))


def example_fleet_file(config: pytest.Config) -> Path:
    """Returns the fleet file on which the suites of this run pass."""
    # Only this suite needs three control-plane members, which slow down the others.
    availability = bundled("suites", "availability")
    for path in _paths(config):
        if path.is_relative_to(availability) or availability.is_relative_to(path):
            return bundled("fixtures", "fleets", "example-ha.yaml")
    return bundled("fixtures", "fleets", "example.yaml")


def _paths(config: pytest.Config) -> list[Path]:
    start = config.invocation_params.dir
    arguments = getattr(config, "args", ())  # with --help, there are none
    return [(start / argument.partition("::")[0]).resolve() for argument in arguments]
