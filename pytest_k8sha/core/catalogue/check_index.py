"""The declarations of all installed checks, without importing the bundled ones, which takes seconds.

Those of the bundled checks come from `index_file`. The checks of third-party systems are imported.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping
from functools import cache, partial
from importlib import import_module
from typing import TYPE_CHECKING, Any, cast

from pytest_k8sha.core.catalogue import index_file
from pytest_k8sha.core.catalogue.declaration import Cause, CheckSpec, spec_of
from pytest_k8sha.core.catalogue.system_checks import third_party_checks
from pytest_k8sha.core.catalogue.tags import FaultTrial, Tag
from pytest_k8sha.core.model import Impact, Severity

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding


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
    entries = index_file.read()["checks"]
    return {check_id: _spec_from(entry) for check_id, entry in entries.items()}


@cache
def prefixes_of(*groups: str) -> tuple[str, ...]:
    """Returns how the ids of some groups of checks start. A group is a `Tag`, or a prefix such as ``AVL-DBS-``."""
    prefixes: list[str] = []
    for group in groups:
        if isinstance(group, Tag):
            prefixes += [spec.id for spec in bundled_checks().values() if group in spec.tags]
        else:
            prefixes.append(group)
    return tuple(prefixes)


def check_with(tag: Tag) -> str:
    """Returns the id of the only check that has a tag."""
    (check,) = prefixes_of(tag)
    return check


@cache
def declared_trials() -> Mapping[str, FaultTrial]:
    """Returns the fault of each bundled check that declares one, by id."""
    return {spec.id: spec.trial for spec in bundled_checks().values() if spec.trial}


def function_of(check_id: str) -> str:
    """Returns ``MODULE:NAME`` of a bundled check's function; empty for any other check."""
    entry = index_file.read()["checks"].get(check_id)
    return entry["function"] if entry else ""


def functions_for(kinds: Container[tuple[str, ...]]) -> list[Any]:
    """Imports each bundled `resource_check` that lints one of these apiVersions and kinds."""
    entries = index_file.read()["checks"].values()
    return [_load(entry["function"]) for entry in entries if tuple(entry.get("kind", ())) in kinds]


def _spec_from(entry: dict[str, Any]) -> CheckSpec:
    fields: dict[str, Any] = {"why": "", "remedy": ""}  # the index omits empty fields
    for key, value in entry.items():
        if key not in ("function", "kind"):
            fields[key] = tuple(value) if isinstance(value, list) else value

    fields["severity"] = Severity.parse(entry["severity"])
    fields["impact"] = Impact.parse(entry["impact"])
    fields["causes"] = tuple(Cause(**cause) for cause in entry.get("causes", ()))
    fields["tags"] = tuple(map(Tag, entry.get("tags", ())))
    if "trial" in entry:
        fields["trial"] = FaultTrial(**entry["trial"])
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
