"""The contract that every system meets: the installed ones, and the example in its separate package."""

from __future__ import annotations

import re
from dataclasses import fields
from functools import cache
from importlib import import_module
from pathlib import Path
from pkgutil import walk_packages

import pytest

from pytest_k8sha.checks.mutants import named_checks
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import SUITES, CheckSpec, spec_of
from pytest_k8sha.core.catalogue.system_checks import CHECKS
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.registry import (
    TYPE_NAMES,
    USUAL_MODULES,
    ExtensionPoint,
    Lazy,
    System,
    systems,
)
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.extension import AddOn, DatabaseSystem, FailoverTool, IngressSystem, StorageSystem
from tests import example_system
from tests.unit.test_architecture import NAMES


@pytest.fixture(params=sorted({example_system.PACKAGE, *(system.package for system in systems())}))
def system(request: pytest.FixtureRequest) -> System:
    if request.param == example_system.PACKAGE:
        request.getfixturevalue("site")
    return next(system for system in systems() if system.package == request.param)


@cache
def extension_points() -> list[ExtensionPoint[object]]:
    """Each point, as the module that defines it has it."""
    return [
        getattr(import_module(name), constant)
        for name, path in NAMES.items()
        for constant in re.findall(r"^(\w+): ExtensionPoint\[", path.read_text(), re.MULTILINE)
    ]


@cache
def checks_with_mutants(fixtures: Path) -> set[str]:
    return {check for checks in named_checks(fixtures).values() for check in checks}


def checks_of(system: System) -> list[CheckSpec]:
    specs = [spec_of(function) for function in CHECKS.provided_by(system)]
    assert None not in specs, "CHECKS contains a function without @check"
    return [spec for spec in specs if spec]


def test_each_type_has_an_extension_point() -> None:
    assert {point.name.partition(".")[0] for point in extension_points()} == TYPE_NAMES


def test_each_field_of_a_declaration_is_read() -> None:
    """These types have no other use, so a field without a view would be ignored."""
    declarations = (AddOn, DatabaseSystem, FailoverTool, IngressSystem, StorageSystem)
    names = {
        f"{declaration.__name__}.{field.name}"
        for declaration in declarations
        for field in fields(declaration)
    }
    assert names - {point.name for point in extension_points()} == set()


def test_all_that_a_system_declares_loads(system: System) -> None:
    """Each module imports, each lazy target has items, and each item has the declared type."""
    for module in walk_packages(import_module(system.package).__path__, f"{system.package}."):
        import_module(module.name)
    assert [
        entry for entry in system.provides if isinstance(entry, Lazy) and not entry.load(system)
    ] == []
    for point in extension_points():
        point.provided_by(system)


def test_no_module_of_a_system_has_items_that_are_not_provided(system: System) -> None:
    """The registry finds a usual module by its name, so it would silently omit one that was renamed."""
    points = {target.partition(":")[2]: name for name, target in USUAL_MODULES.items()}
    for found in walk_packages(import_module(system.package).__path__, f"{system.package}."):
        module = import_module(found.name)
        for constant in points.keys() & vars(module).keys():
            value = getattr(module, constant)
            if not isinstance(value, ExtensionPoint):
                items = value if isinstance(value, list | tuple) else [value]
                provided = ExtensionPoint[object](points[constant]).provided_by(system)
                assert all(item in provided for item in items), f"{found.name}:{constant}"


def test_each_usual_module_belongs_to_an_extension_point() -> None:
    assert USUAL_MODULES.keys() <= {point.name for point in extension_points()}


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
                assert {resource, "*"} & set(readable.get(group, ())), (
                    f"{spec.id} needs a ReadRule for {requirement}"
                )
