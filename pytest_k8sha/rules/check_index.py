"""The declarations of all installed checks, without importing the bundled ones, which takes seconds.

``ci/docs`` generates ``check_index.json`` from the bundled checks. Those of third-party systems are imported.
"""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Callable, Container, Iterable, Mapping
from dataclasses import replace
from functools import cache, partial
from importlib import import_module
from inspect import Parameter, Signature, signature, unwrap
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from pytest_k8sha.core.model import Impact, Severity
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.rules.catalogue import ATTRIBUTE, ID_PATTERN, Catalogue, Cause, CheckSpec, spec_of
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
    return _functions.get(check_id, "") if check_id in bundled_checks() else ""


def functions_for(kinds: Container[tuple[str, ...]]) -> list[str]:
    """Returns ``MODULE:NAME`` of each bundled `resource_check` that lints one of these apiVersions and kinds."""
    return [_functions[check_id] for check_id in bundled_checks() if tuple(_kinds.get(check_id, ())) in kinds]


def _spec(entry: dict[str, Any]) -> CheckSpec:
    fields: dict[str, Any] = {key: tuple(value) if isinstance(value, list) else value for key, value in entry.items()}
    fields["severity"], fields["impact"] = Severity.parse(entry["severity"]), Impact.parse(entry["impact"])
    fields["causes"] = tuple(Cause(**cause) for cause in entry.get("causes", ()))
    if "on_manifests" in entry:
        fields["on_manifests"] = partial(_run_on_manifests, entry["on_manifests"])
    return CheckSpec(**{"why": "", "remedy": "", **fields})


def bundled_test(check_id: str) -> Callable[..., Any]:
    """Adds a bundled check to the calling test file. Its module is imported only if the check is evaluated."""
    caller, function = sys._getframe(1), function_of(check_id)  # noqa: SLF001 - documented, despite its name
    spec, function = (bundled_checks()[check_id], function) if function else _declared_checks()[check_id]
    test: Any = lambda *args, **fixtures: _load(function)(*args, **fixtures)  # noqa: E731 - it must have one line
    # pytest shows this as the test's location, and takes the fixtures from the signature.
    test.__code__ = test.__code__.replace(co_filename=caller.f_code.co_filename, co_firstlineno=caller.f_lineno)
    test.__signature__ = Signature([Parameter(name, Parameter.POSITIONAL_OR_KEYWORD) for name in spec.fixtures])
    test.__module__, test.__name__ = caller.f_globals["__name__"], function.partition(":")[2]
    setattr(test, ATTRIBUTE, spec)
    return cast("Callable[..., Any]", test)


def _load(function: str) -> Any:
    module, _, name = function.partition(":")
    return getattr(import_module(module), name)


@cache
def _declared_checks() -> Mapping[str, tuple[CheckSpec, str]]:
    """Imports the modules that seem to declare checks, and returns those checks, each with its function."""
    package, specs = Path(__file__).parents[1], dict[str, tuple[CheckSpec, str]]()
    for path in sorted(package.glob("[!_]*/**/*.py")):
        text = path.read_text("utf-8")
        if re.search(r"check\(|severity=", text) and (ids := ID_PATTERN.findall(text)):
            module = ".".join(path.relative_to(package.parent).with_suffix("").parts).removesuffix(".__init__")
            for name, value in vars(import_module(module)).items():
                if (spec := spec_of(value)) and spec.id in ids and (spec.id not in specs or value.__module__ == module):
                    parameters = signature(value).parameters.values()
                    fixtures = tuple(each.name for each in parameters if each.default is each.empty)
                    specs[spec.id] = replace(spec, fixtures=fixtures), f"{module}:{name}"
    return specs


def _run_on_manifests(function: str, manifests: object) -> Iterable[Finding]:
    target = _load(function)
    spec = spec_of(target)
    rule = spec.on_manifests if spec and spec.on_manifests else target
    return cast("Iterable[Finding]", rule(manifests))


def generate() -> str:
    """Returns the content of ``check_index.json``, with one line for each check."""
    from pytest_k8sha.rules.workloads.resource_checks import resource_rule_of

    catalogue, third_party = Catalogue.of([bundled("suites")]), third_party_checks()
    lines = []
    for check_id in sorted(catalogue.checks.keys() - third_party.keys()):
        spec, name = _declared_checks().get(check_id, (catalogue.checks[check_id], ""))
        function = unwrap(_load(name) if name else catalogue.functions[check_id])
        entry = {**spec.as_dict(), "suite": "", "fixtures": spec.fixtures, "function": name}
        entry["kind"] = (rule := resource_rule_of(function)) and (rule.api_version, rule.kind)
        if spec.on_manifests:  # a lambda can be reached only through its check
            function = function if spec.on_manifests.__name__ == "<lambda>" else spec.on_manifests
            entry["on_manifests"] = f"{function.__module__}:{function.__name__}"
        lines.append(json.dumps({key: value for key, value in entry.items() if value}, ensure_ascii=False))
    return "[\n" + ",\n".join(lines) + "\n]\n"
