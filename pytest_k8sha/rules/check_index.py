"""The declarations of all installed checks, without importing the bundled ones, which takes seconds.

``ci/docs`` generates ``check_index.json`` from the bundled checks. Those of third-party systems are imported.
In a checkout, `index_freshness` refuses an index that is out of date.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Container, Iterable, Mapping
from functools import cache, partial
from importlib import import_module
from inspect import Parameter, Signature
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Impact, Severity
from pytest_k8sha.rules import index_freshness
from pytest_k8sha.rules.catalogue import ATTRIBUTE, Cause, CheckSpec, spec_of
from pytest_k8sha.rules.system_checks import third_party_checks

if TYPE_CHECKING:
    from types import FrameType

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


def bundled_test(check_id: str) -> Callable[..., Any]:
    """Adds a bundled check to the calling test file: ``test_name = bundled_test("TEN-ACC-001")``.

    Returns a stand-in that imports the check only if it is evaluated. Importing all checks to collect them would take
    seconds, even in a run that selects one.
    """
    function = function_of(check_id)
    if not function:
        raise UsageError(
            "the index of the bundled checks lacks an id", value=check_id, remedy="run ci/docs"
        )

    # A lambda has only one line, so a traceback shows the calling line, and not one below it.
    test: Any = lambda *args, **fixtures: _load(function)(*args, **fixtures)  # noqa: E731
    test.__name__ = function.partition(":")[2]
    _locate_at(test, sys._getframe(1))  # noqa: SLF001 - documented, despite its name

    # pytest takes the fixtures of a test from its signature.
    spec = bundled_checks()[check_id]
    parameters = [Parameter(name, Parameter.POSITIONAL_OR_KEYWORD) for name in spec.fixtures]
    test.__signature__ = Signature(parameters)

    setattr(test, ATTRIBUTE, spec)
    return cast("Callable[..., Any]", test)


def _locate_at(test: Any, caller: FrameType) -> None:
    """Makes a function appear to be defined at the caller's line.

    pytest reads a test's location from its code object, for ``-v``, skip reasons, JUnit and editors. Every bundled
    check would otherwise be at the same line of this module.
    """
    test.__module__ = caller.f_globals["__name__"]
    test.__code__ = test.__code__.replace(
        co_filename=caller.f_code.co_filename, co_firstlineno=caller.f_lineno
    )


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
