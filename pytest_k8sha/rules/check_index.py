"""The declarations of all installed checks, without importing the bundled ones, which takes seconds.

``ci/docs`` generates ``check_index.json`` from the bundled checks. Those of third-party systems are imported.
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
from pytest_k8sha.rules.catalogue import ATTRIBUTE, Cause, CheckSpec, spec_of
from pytest_k8sha.rules.system_checks import third_party_checks

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding

PATH = Path(__file__).with_suffix(".json")

_functions: dict[str, str] = {}
_kinds: dict[str, list[str]] = {}


def installed_checks() -> Mapping[str, CheckSpec]:
    """Returns the bundled checks and those of third-party systems, by id."""
    specs = filter(None, map(spec_of, third_party_checks().values()))
    return {**bundled_checks(), **{spec.id: spec for spec in specs}}


@cache
def bundled_checks() -> Mapping[str, CheckSpec]:
    """Returns the checks of the suites and of the built-in systems, by id."""
    entries = json.loads(PATH.read_text("utf-8"))
    _functions.update((entry["id"], entry.pop("function", "")) for entry in entries)
    _kinds.update((entry["id"], entry.pop("kind")) for entry in entries if "kind" in entry)
    return {entry["id"]: _spec(entry) for entry in entries}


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


def _spec(entry: dict[str, Any]) -> CheckSpec:
    fields: dict[str, Any] = {
        key: tuple(value) if isinstance(value, list) else value for key, value in entry.items()
    }
    fields["severity"], fields["impact"] = (
        Severity.parse(entry["severity"]),
        Impact.parse(entry["impact"]),
    )
    fields["causes"] = tuple(Cause(**cause) for cause in entry.get("causes", ()))
    if "on_manifests" in entry:
        fields["on_manifests"] = partial(_run_on_manifests, entry["on_manifests"])

    return CheckSpec(**{"why": "", "remedy": "", **fields})


def bundled_test(check_id: str) -> Callable[..., Any]:
    """Adds a bundled check to the calling test file. Its module is imported only if the check is evaluated."""
    caller, function = sys._getframe(1), function_of(check_id)  # noqa: SLF001 - documented, despite its name
    if not function:
        raise UsageError(
            "the index of the bundled checks lacks an id", value=check_id, remedy="run ci/docs"
        )

    spec = bundled_checks()[check_id]
    test: Any = lambda *args, **fixtures: _load(function)(*args, **fixtures)  # noqa: E731 - it must have one line
    # pytest shows this as the test's location, and takes the fixtures from the signature.
    test.__code__ = test.__code__.replace(
        co_filename=caller.f_code.co_filename, co_firstlineno=caller.f_lineno
    )
    test.__signature__ = Signature(
        [Parameter(name, Parameter.POSITIONAL_OR_KEYWORD) for name in spec.fixtures]
    )
    test.__module__ = caller.f_globals["__name__"]
    test.__name__ = function.partition(":")[2]
    setattr(test, ATTRIBUTE, spec)
    return cast("Callable[..., Any]", test)


def _load(function: str) -> Any:
    module, _, name = function.partition(":")
    return getattr(import_module(module), name)


def _run_on_manifests(function: str, manifests: object) -> Iterable[Finding]:
    target = _load(function)
    spec = spec_of(target)
    rule = spec.on_manifests if spec and spec.on_manifests else target
    return cast("Iterable[Finding]", rule(manifests))
