"""Imports all bundled checks, and prints their index. `core.catalogue.index_file` runs it, and reads the result."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable
from inspect import signature, unwrap
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks import mutants
from pytest_k8sha.core import registry
from pytest_k8sha.core.catalogue.declaration import spec_of
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.lint import reference
from pytest_k8sha.models.workloads.resource_checks import resource_rule_of

if TYPE_CHECKING:
    from pytest_k8sha.core.catalogue.index_file import Index


def index_of(suites: Path, package: str) -> Index:
    """Returns the index of the checks that the test files in ``suites`` include from ``package``."""
    catalogue = mutants.catalogue_of([suites])
    names = _declared_names(package)

    checks = {}
    for check_id, test in sorted(catalogue.functions.items()):
        declared = getattr(test, "__wrapped__", None)  # what `include` has copied
        if declared not in names:
            raise SystemExit(f"{suites} lists {check_id}, which no module of {package} declares")
        checks[check_id] = _entry(declared, names[declared])

    nodes = {key: node.removeprefix(f"{suites}/") for key, node in catalogue.nodes.items()}
    return {
        "checks": checks,
        "nodes": nodes,
        # Sorted, so that each build gives the same bytes.
        "mutants": dict(sorted(catalogue.mutants.items())),
        "lint_rules": reference.descriptions(),
    }


def _declared_names(package: str) -> dict[Callable[..., Any], str]:
    """Returns ``MODULE:NAME`` of each check in the modules of a package that have been imported."""
    names = {}
    for module_name, module in sorted(sys.modules.items()):
        if not module_name.startswith(f"{package}."):
            continue

        for name, value in vars(module).items():
            # The module that defines a check wins over one that imports it.
            if spec_of(value) and (value not in names or value.__module__ == module_name):
                names[value] = f"{module_name}:{name}"
    return names


def _entry(test: Any, name: str) -> dict[str, Any]:
    """Returns the entry of one check, without its empty fields."""
    spec = test.__k8sha_check__
    function = unwrap(test)

    # For pytest, a parameter with a default is not a fixture.
    parameters = signature(test).parameters.values()
    fixtures = [each.name for each in parameters if each.default is each.empty]

    entry = {**spec.as_dict(), "fixtures": fixtures, "function": name}
    del entry["suite"]  # it follows from the id

    entry["tags"] = spec.tags
    entry["trial"] = spec.trial and vars(spec.trial)

    rule = resource_rule_of(function)
    if rule:
        entry["kind"] = [rule.api_version, rule.kind]

    if spec.on_manifests:
        is_lambda = spec.on_manifests.__name__ == "<lambda>"
        target = function if is_lambda else spec.on_manifests  # only its check leads to a lambda
        entry["on_manifests"] = f"{target.__module__}:{target.__name__}"

    return {key: value for key, value in entry.items() if value}


if __name__ == "__main__":
    # The index must not depend on other packages, and is also built before pytest-k8sha is installed.
    registry.use_only("pytest_k8sha.systems:SYSTEMS")
    json.dump(index_of(bundled("suites"), "pytest_k8sha"), sys.stdout)
