"""The lint rules read meaning, not spelling: a rewritten input has the same findings, whether it is good or broken.

The inputs are those of the tests of the rules, so a new case there is also a case here.
"""

from __future__ import annotations

import copy
import importlib
import inspect
import json
from collections.abc import Iterator
from contextlib import suppress
from random import Random
from typing import Any

import pytest
import yaml

from pytest_k8sha.core.yaml_io import tree
from pytest_k8sha.lint import linter
from pytest_k8sha.lint.sources import files
from tests.thorough import THOROUGH
from tests.unit.lint.rewrites import REWRITES

MODULES = [
    *(f"lint.test_{name}" for name in ("stateful", "federation", "network_addons", "tenants")),
    *(f"lint.test_{name}" for name in ("load_balancers", "other_programs", "meaning")),
    *(
        f"lint.test_{name}"
        for name in ("relations", "constraints", "admission", "cluster_wide_policies")
    ),
    *(
        f"systems.test_{name}"
        for name in ("argo_workflows", "guest_rules", "tenant_operators", "nginx_ports")
    ),
    *(
        "systems.istio.test_istio_rules",
        "systems.linkerd.test_linkerd_rules",
        "systems.thanos.test_flags",
    ),
    *(
        "systems.prometheus.test_rules",
        "systems.prometheus.test_configuration",
        "systems.minio.test_images",
    ),
    *(
        "systems.grafana.test_dashboards",
        "systems.test_nginx_annotations",
        "systems.istio.test_conflicts",
    ),
]
Documents = dict[str, list[Any]]
"""The documents of each file."""


class _Linted(BaseException):
    """Stops a test when it calls the linter, with the texts that it passes."""


def _stop(texts: files.Texts, *_: Any, **__: Any) -> None:
    raise _Linted(texts)


def inputs_of(name: str, cases_per_test: int | None) -> Iterator[tuple[str, Documents]]:
    module = importlib.import_module(f"tests.unit.{name}")
    linting = importlib.import_module("tests.unit.systems.prometheus.linting")
    for test_name, test in vars(module).items():
        if (
            not test_name.startswith("test_")
            or hasattr(test, "hypothesis")
            or "handbook" in test_name
        ):
            continue
        cases = list(enumerate(_cases(test)))
        Random(test_name).shuffle(cases)  # noqa: S311
        for number, arguments in cases[:cases_per_test]:
            with pytest.MonkeyPatch.context() as patch:
                for caller in (module, linting, linter):
                    if getattr(caller, "lint", None) is linter.lint:
                        patch.setattr(caller, "lint", _stop)
                try:
                    test(**arguments)
                except _Linted as stop:
                    if documents := _documents(stop.args[0].texts):
                        yield f"{test_name}[{number}]", documents


def _cases(test: Any) -> list[dict[str, Any]]:
    """Returns the arguments of each case of a test; nothing if it needs a fixture."""
    cases: list[dict[str, Any]] = [{}]
    for names, rows in (
        mark.args for mark in getattr(test, "pytestmark", ()) if mark.name == "parametrize"
    ):
        values = [
            {names: row} if isinstance(names, str) else dict(zip(names, row, strict=False))
            for row in rows
        ]
        cases = [case | value for case in cases for value in values]
    return [case for case in cases if case.keys() == inspect.signature(test).parameters.keys()]


def _documents(texts: Any) -> Documents:
    """Empty for an input whose form matters: it is not YAML, or a script has a comment for the linter. The
    configuration of a load balancer is put in a ConfigMap."""
    documents: Documents = {}
    for number, text in enumerate(texts):
        if text.path.endswith((".cfg", ".conf")):
            config_map = {
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "metadata": {"name": f"file-{number}"},
            }
            documents[f"{number}.yaml"] = [config_map | {"data": {text.path: text.text}}]
            continue
        found, errors = tree.parse(text.text)
        documents[text.path] = [document.root.plain() for document in found]
        if errors or not all(
            isinstance(d, dict) and "k8sha:" not in str(d) for d in documents[text.path]
        ):
            return {}
    return documents


def as_json(objects: list[Any]) -> str:
    return "\n---\n".join(map(json.dumps, objects))


def as_list(objects: list[Any]) -> str:
    is_manifest = all({"apiVersion", "kind"} <= obj.keys() for obj in objects)
    return as_json(
        [{"apiVersion": "v1", "kind": "List", "items": objects}] if is_manifest else objects
    )


def as_flow(objects: list[Any]) -> str:
    return yaml.dump_all(objects, Dumper=yaml.CSafeDumper, default_flow_style=True, sort_keys=False)


def as_blocks(objects: list[Any]) -> str:
    return yaml.dump_all(objects, Dumper=yaml.CSafeDumper, sort_keys=False)


def causes(documents: Documents, style: Any = as_blocks) -> set[tuple[str, str]]:
    result = linter.lint(
        files.Texts([files.Text(name, style(objects)) for name, objects in documents.items()])
    )
    found = {(finding.rule.id, finding.code) for finding in result.findings}
    return {
        cause
        for cause in found | {(entry[0], "unknown") for entry in result.unknown}
        if cause[0][:3] == "LNT"
    }


def rewritten(documents: Documents, names: list[str], random: Random) -> Documents:
    documents = copy.deepcopy(documents)
    for name in names:
        for objects in documents.values():
            # A field of the wrong type is the mistake.
            with suppress(AttributeError, LookupError, TypeError):
                REWRITES[name](objects, random)
    return documents


@pytest.mark.parametrize(
    "cases_per_test", [3, pytest.param(None, marks=pytest.mark.slow, id="all")]
)
@pytest.mark.parametrize("module", MODULES)
def test_a_rewritten_input_has_the_same_findings(module: str, cases_per_test: int | None) -> None:
    """Each input gets a random choice of the rewrites, and in a thorough run also each of them alone. The values of a
    chart are recognized only in block style."""
    inputs, differences = list(inputs_of(module, cases_per_test)), []
    assert inputs
    for case, documents in inputs:
        random = Random(case)  # noqa: S311
        names = [name for name in REWRITES if random.random() < (0.25 if ":" in name else 0.5)]
        known = (
            {"apiVersion", "groups", "scrape_configs"} & d.keys()
            for found in documents.values()
            for d in found
        )
        style = random.choice([as_json, as_list, as_flow]) if all(known) else as_blocks
        expected = causes(documents)
        for chosen in [names, *([name] for name in REWRITES if THOROUGH)]:
            changed = rewritten(documents, chosen, random)
            if (chosen is names or changed != documents) and (
                difference := causes(changed, style) ^ expected
            ):
                differences.append(f"{case} {sorted(difference)} {style.__name__} {chosen}")
    assert not differences, "\n".join(differences)
