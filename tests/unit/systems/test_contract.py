"""The contract that every system meets: the installed ones, and the example in its separate package."""

from __future__ import annotations

import re
from functools import cache
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from pkgutil import walk_packages

import pytest

from pytest_k8sha.cli import catalog
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.registry import ExtensionPoint, System, systems
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.rules import permissions
from pytest_k8sha.rules.catalogue import SUITES, CheckSpec, spec_of
from tests import example_system
from tests.unit.test_architecture import MODULES


@pytest.fixture(params=sorted({example_system.PACKAGE, *(system.package for system in systems())}))
def system(request: pytest.FixtureRequest) -> System:
    if request.param == example_system.PACKAGE:
        request.getfixturevalue("site")
    return next(system for system in systems() if system.package == request.param)


@cache
def extension_points() -> set[str]:
    return {name for path in MODULES for name in re.findall(r'ExtensionPoint\(\s*"(\w+)"', path.read_text())}


@cache
def checks_with_mutants(fixtures: Path) -> set[str]:
    return {check for checks in catalog.mutants(fixtures).values() for check in checks}


def checks_of(system: System) -> list[CheckSpec]:
    specs = [spec_of(function) for owner, function in ExtensionPoint("checks").items() if owner is system]
    assert None not in specs, "CHECKS contains a function without @check"
    return [spec for spec in specs if spec]


def test_modules_load(system: System) -> None:
    """Each module imports, and one that is named after an extension point has that point's list."""
    for module in walk_packages(import_module(system.package).__path__, f"{system.package}."):
        import_module(module.name)
    for point in extension_points():
        if find_spec(f"{system.package}.{point}"):
            items = [item for owner, item in ExtensionPoint(point).items() if owner is system]
            assert items, f"{point.upper()} is empty"


def test_each_check_has_a_mutant(system: System) -> None:
    covered = checks_with_mutants(bundled("fixtures")) | checks_with_mutants(system.fixtures)
    assert [spec.id for spec in checks_of(system) if spec.id not in covered] == []


def test_the_role_covers_the_required_kinds(system: System) -> None:
    """`k8sha rbac` prints a role only for the impact observe."""
    assert {suite for rule in system.reads for suite in rule.suites} <= set(SUITES.values())
    for spec in checks_of(system):
        readable = permissions.readable([spec.suite])
        for requirement in spec.requires:
            if spec.impact is Impact.OBSERVE and requirement.startswith("kind:"):
                resource, _, group = requirement.removeprefix("kind:").partition(".")
                assert {resource, "*"} & set(readable.get(group, ())), f"{spec.id} needs a ReadRule for {requirement}"
