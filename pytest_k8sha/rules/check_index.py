"""The declarations of all installed checks, without importing the bundled ones, which takes seconds.

``ci/docs`` generates ``check_index.json`` from the bundled checks. Those of third-party systems are imported.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from functools import cache, partial
from importlib import import_module
from inspect import unwrap
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from pytest_k8sha.core.model import Impact, Severity
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.rules.catalogue import Catalogue, Cause, CheckSpec, spec_of
from pytest_k8sha.rules.system_checks import third_party_checks

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding

PATH = Path(__file__).with_suffix(".json")


def installed_checks() -> Mapping[str, CheckSpec]:
    """Returns the bundled checks and those of third-party systems, by id."""
    specs = filter(None, map(spec_of, third_party_checks().values()))
    return {**bundled_checks(), **{spec.id: spec for spec in specs}}


@cache
def bundled_checks() -> Mapping[str, CheckSpec]:
    """Returns the checks of the suites and of the built-in systems, by id."""
    return {entry["id"]: _spec(entry) for entry in json.loads(PATH.read_text("utf-8"))}


def _spec(entry: dict[str, Any]) -> CheckSpec:
    fields: dict[str, Any] = {key: tuple(value) if isinstance(value, list) else value for key, value in entry.items()}
    fields["severity"], fields["impact"] = Severity.parse(entry["severity"]), Impact.parse(entry["impact"])
    fields["causes"] = tuple(Cause(**cause) for cause in entry.get("causes", ()))
    if "on_manifests" in entry:
        fields["on_manifests"] = partial(_run_on_manifests, entry["on_manifests"])
    return CheckSpec(**{"why": "", "remedy": "", **fields})


def _run_on_manifests(function: str, manifests: object) -> Iterable[Finding]:
    module, _, name = function.partition(":")
    target = getattr(import_module(module), name)
    spec = spec_of(target)
    rule = spec.on_manifests if spec and spec.on_manifests else target
    return cast("Iterable[Finding]", rule(manifests))


def generate() -> str:
    """Returns the content of ``check_index.json``, with one line for each check."""
    catalogue, third_party = Catalogue.of([bundled("suites")]), third_party_checks()
    lines = []
    for check_id in sorted(catalogue.checks.keys() - third_party.keys()):
        spec, function = catalogue.checks[check_id], unwrap(catalogue.functions[check_id])
        entry = {**spec.as_dict(), "suite": "", "fixtures": spec.fixtures}
        if spec.on_manifests:  # a lambda can be reached only through its check
            function = function if spec.on_manifests.__name__ == "<lambda>" else spec.on_manifests
            entry["on_manifests"] = f"{function.__module__}:{function.__name__}"
        lines.append(json.dumps({key: value for key, value in entry.items() if value}, ensure_ascii=False))
    return "[\n" + ",\n".join(lines) + "\n]\n"
