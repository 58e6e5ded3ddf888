"""Generates the indexes that let commands start without importing every check.

- pytest_k8sha/rules/check_index.json has the declaration of each check.
- pytest_k8sha/rules/node_index.json has the node id of each check.
- pytest_k8sha/cli/catalog_index.json has the file and the mutants of each check, and the lint rules.

``ci/docs`` calls it; ``python -m ci.generators.check_index`` writes only these files. With ``--check FILE_NAME`` it
only compares one of them, for `pytest_k8sha.rules.index_freshness`.
"""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Iterator, Mapping
from importlib import import_module
from inspect import signature, unwrap
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.cli import catalog
from pytest_k8sha.rules import check_index, index_freshness
from pytest_k8sha.rules.catalogue import ID_PATTERN, Catalogue, run_order, spec_of
from pytest_k8sha.rules.system_checks import INDEX_FILE, NODE_INDEX

if TYPE_CHECKING:
    from types import ModuleType

ROOT = Path(__file__).resolve().parents[2]


def generate(package: Path = ROOT / "pytest_k8sha", suites: Path = ROOT / "suites") -> str:
    """Returns the text of check_index.json: one line for each check that the suites list."""
    _allow_outdated_indexes()

    declared = _declared_checks(package)
    listed = _nodes(suites).keys()
    missing = ", ".join(sorted(listed - declared.keys()))
    if missing:
        raise SystemExit(f"{suites} lists checks that no module of {package} declares: {missing}")

    entries = [_entry(*declared[check_id]) for check_id in sorted(listed)]
    lines = [json.dumps(entry, ensure_ascii=False) for entry in entries]
    return "[\n" + ",\n".join(lines) + "\n]\n"


def generate_nodes() -> str:
    """Returns the text of node_index.json."""
    _allow_outdated_indexes()
    return json.dumps(_nodes(ROOT / "suites"), indent=0) + "\n"


def _nodes(suites: Path) -> dict[str, str]:
    """Returns the node id of each built-in check, relative to ``suites``."""
    files = [path for path in suites.rglob("test_*.py") if path.name != INDEX_FILE]
    nodes = Catalogue.of(sorted(files, key=run_order)).nodes
    return {check_id: node.removeprefix(f"{suites}/") for check_id, node in nodes.items()}


def _allow_outdated_indexes() -> None:
    index_freshness.EXEMPT.update([check_index.PATH, catalog.INDEX])


def _declared_checks(package: Path) -> dict[str, tuple[Any, str]]:
    """Returns the function of each check and its ``MODULE:NAME``, by id."""
    checks: dict[str, tuple[Any, str]] = {}
    for module, mentioned_ids in _modules_with_checks(package):
        for name, value in vars(module).items():
            spec = spec_of(value)
            if not spec or spec.id not in mentioned_ids:
                continue

            # The module that defines a check wins over one that imports it.
            if spec.id not in checks or value.__module__ == module.__name__:
                checks[spec.id] = value, f"{module.__name__}:{name}"
    return checks


def _modules_with_checks(package: Path) -> Iterator[tuple[ModuleType, list[str]]]:
    """Imports the modules that seem to declare a check, and yields each with the ids in its source.

    The others are left alone, because some derive tables from the index that is being replaced.
    """
    for path in sorted(package.glob("[!_]*/**/*.py")):
        text = path.read_text("utf-8")
        ids = ID_PATTERN.findall(text)
        if ids and re.search(r"check\(|severity=", text):
            parts = path.relative_to(package.parent).with_suffix("").parts
            yield import_module(".".join(parts).removesuffix(".__init__")), ids


def _entry(test: Any, name: str) -> dict[str, Any]:
    """Returns the entry of one check, without its empty fields."""
    from pytest_k8sha.rules.workloads.resource_checks import resource_rule_of

    spec = test.__k8sha_check__
    function = unwrap(test)

    # For pytest, a parameter with a default is not a fixture.
    parameters = signature(test).parameters.values()
    fixtures = [each.name for each in parameters if each.default is each.empty]

    entry = {**spec.as_dict(), "fixtures": fixtures, "function": name}
    del entry["suite"]  # it follows from the id

    rule = resource_rule_of(function)
    if rule:
        entry["kind"] = [rule.api_version, rule.kind]

    if spec.on_manifests:
        is_lambda = spec.on_manifests.__name__ == "<lambda>"
        target = function if is_lambda else spec.on_manifests  # only its check leads to a lambda
        entry["on_manifests"] = f"{target.__module__}:{target.__name__}"

    return {key: value for key, value in entry.items() if value}


def generate_catalog() -> str:
    """Returns the text of catalog_index.json. It is derived from check_index.json, so write that first."""
    _allow_outdated_indexes()
    from pytest_k8sha.rules.lint import reference

    catalogue = catalog.read()
    tables: dict[str, Mapping[str, object]] = {
        "places": catalogue.places,
        "mutants": catalogue.mutants,
        "lint_rules": reference.descriptions(),
    }

    # One line for each id, so that changes to different checks do not conflict.
    parts = []
    for name, table in tables.items():
        rows = [f'"{key}": {json.dumps(table[key], ensure_ascii=False)}' for key in sorted(table)]
        parts.append(f'"{name}": {{\n' + ",\n".join(rows) + "\n}")
    return "{\n" + ",\n".join(parts) + "\n}\n"


def main(arguments: list[str]) -> int:
    generators = {
        NODE_INDEX: generate_nodes,
        check_index.PATH: generate,
        catalog.INDEX: generate_catalog,
    }
    if not arguments:
        for path, generator in generators.items():
            path.write_text(generator(), "utf-8")
            check_index.bundled_checks.cache_clear()
        return 0

    for path, generator in generators.items():
        if arguments == ["--check", path.name]:
            is_current = path.read_text("utf-8") == generator()
            if is_current and path == check_index.PATH:
                is_current = NODE_INDEX.read_text("utf-8") == generate_nodes()
            return 0 if is_current else index_freshness.STALE

    raise SystemExit(__doc__)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
