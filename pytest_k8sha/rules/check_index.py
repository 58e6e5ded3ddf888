"""The declarations of all installed checks, without importing the bundled ones, which takes seconds.

``ci/docs`` generates ``check_index.json`` from the bundled checks. Those of third-party systems are imported.
In a checkout, `index_freshness` refuses an index that is out of date.
"""

from __future__ import annotations

import json
from collections.abc import Container, Iterable, Mapping
from functools import cache, partial
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from pytest_k8sha.core.model import Impact, Severity
from pytest_k8sha.rules import index_freshness
from pytest_k8sha.rules.catalogue import Cause, CheckSpec, spec_of
from pytest_k8sha.rules.system_checks import third_party_checks

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding

PATH = Path(__file__).with_suffix(".json")

# What the index has besides the `CheckSpec` of each id. `bundled_checks` fills both.
_functions: dict[str, str] = {}
_kinds: dict[str, list[str]] = {}


def installed_checks() -> Mapping[str, CheckSpec]:
    """Returns the bundled checks and those of third-party systems, by id."""
    third_party = third_party_checks()

    checks = dict(bundled_checks())
    for function in third_party.values():
        spec = spec_of(function)
        if spec:
            checks[spec.id] = spec
    return checks


@cache
def bundled_checks() -> Mapping[str, CheckSpec]:
    """Returns the checks of the suites and of the built-in systems, by id."""
    index_freshness.require_current(PATH)

    checks = {}
    for entry in json.loads(PATH.read_text("utf-8")):
        check_id = entry["id"]
        _functions[check_id] = entry.pop("function", "")
        if "kind" in entry:
            _kinds[check_id] = entry.pop("kind")
        checks[check_id] = _spec_from(entry)
    return checks


def function_of(check_id: str) -> str:
    """Returns ``MODULE:NAME`` of a bundled check's function; empty for any other check."""
    if check_id not in bundled_checks():
        return ""
    return _functions.get(check_id, "")


def functions_for(kinds: Container[tuple[str, ...]]) -> list[str]:
    """Returns ``MODULE:NAME`` of each bundled `resource_check` that lints one of these apiVersions and kinds."""
    return [
        _functions[check_id]
        for check_id in bundled_checks()
        if tuple(_kinds.get(check_id, ())) in kinds
    ]


def _spec_from(entry: dict[str, Any]) -> CheckSpec:
    fields: dict[str, Any] = {"why": "", "remedy": ""}  # the index omits empty fields
    for key, value in entry.items():
        fields[key] = tuple(value) if isinstance(value, list) else value

    fields["severity"] = Severity.parse(entry["severity"])
    fields["impact"] = Impact.parse(entry["impact"])
    fields["causes"] = tuple(Cause(**cause) for cause in entry.get("causes", ()))
    if "on_manifests" in entry:
        fields["on_manifests"] = partial(_run_on_manifests, entry["on_manifests"])

    return CheckSpec(**fields)


def _load(function: str) -> Any:
    module, _, name = function.partition(":")
    return getattr(import_module(module), name)


def _run_on_manifests(function: str, manifests: object) -> Iterable[Finding]:
    """Runs the rule for manifests. ``function`` names that rule or, if the rule is a lambda, its check."""
    rule = _load(function)
    spec = spec_of(rule)
    if spec and spec.on_manifests:
        rule = spec.on_manifests
    return cast("Iterable[Finding]", rule(manifests))
