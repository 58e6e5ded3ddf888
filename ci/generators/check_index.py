"""Generates pytest_k8sha/rules/check_index.json.

``ci/docs`` calls it; ``python -m ci.generators.check_index`` writes only that file.
"""

from __future__ import annotations

import json
import re
from importlib import import_module
from inspect import signature, unwrap
from pathlib import Path
from typing import Any

from pytest_k8sha.rules.catalogue import ID_PATTERN, spec_of
from pytest_k8sha.rules.check_index import PATH
from pytest_k8sha.rules.system_checks import built_in_nodes
from pytest_k8sha.rules.workloads.resource_checks import resource_rule_of

ROOT = Path(__file__).resolve().parents[2]


def generate(package: Path = ROOT / "pytest_k8sha", suites: Path = ROOT / "suites") -> str:
    """Returns one line for each check that the suites list."""
    declared, listed = _declared(package), built_in_nodes([suites]).keys()
    if missing := listed - declared.keys():
        raise SystemExit(
            f"{suites} lists checks that no module of {package} declares: {', '.join(sorted(missing))}"
        )
    lines = [
        json.dumps(_entry(*declared[check_id]), ensure_ascii=False) for check_id in sorted(listed)
    ]
    return "[\n" + ",\n".join(lines) + "\n]\n"


def _declared(package: Path) -> dict[str, tuple[Any, str]]:
    """Returns the function of each check, and its ``MODULE:NAME``. Imports only the modules that seem to declare one,
    because others derive tables from the index that is being replaced."""
    checks: dict[str, tuple[Any, str]] = {}
    for path in sorted(package.glob("[!_]*/**/*.py")):
        text = path.read_text("utf-8")
        if re.search(r"check\(|severity=", text) and (ids := ID_PATTERN.findall(text)):
            module = ".".join(path.relative_to(package.parent).with_suffix("").parts).removesuffix(
                ".__init__"
            )
            for name, value in vars(import_module(module)).items():
                spec = spec_of(value)
                if (
                    spec
                    and spec.id in ids
                    and (spec.id not in checks or value.__module__ == module)
                ):
                    checks[spec.id] = value, f"{module}:{name}"
    return checks


def _entry(test: Any, name: str) -> dict[str, Any]:
    spec, function = test.__k8sha_check__, unwrap(test)
    fixtures = [
        each.name for each in signature(test).parameters.values() if each.default is each.empty
    ]
    entry = {**spec.as_dict(), "suite": "", "fixtures": fixtures, "function": name}
    entry["kind"] = (rule := resource_rule_of(function)) and (rule.api_version, rule.kind)
    if spec.on_manifests:  # a lambda can be reached only through its check
        function = function if spec.on_manifests.__name__ == "<lambda>" else spec.on_manifests
        entry["on_manifests"] = f"{function.__module__}:{function.__name__}"
    return {key: value for key, value in entry.items() if value}


if __name__ == "__main__":
    PATH.write_text(generate())
