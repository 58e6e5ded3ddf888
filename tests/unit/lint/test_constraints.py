"""What the API server refuses beyond types. tests/integration/rules/test_validation.py asks a real one."""

from __future__ import annotations

import json
from pathlib import Path
from random import Random
from typing import Any

import pytest
import yaml

from pytest_k8sha.clusters.kube import object_types
from pytest_k8sha.lint import constraints
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from tests.integration.rules.helpers import edits
from tests.unit.lint.test_repeatable import set_ups

VALID = list(
    yaml.safe_load_all((Path(edits.__file__).parents[1] / "valid_objects.yaml").read_text())
)
POD = ("spec", "template", "spec")
WEB = (*POD, "containers", 0)


def findings(*objects: Any) -> list[Any]:
    text = "\n---\n".join(json.dumps(obj, default=str) for obj in objects)
    return lint(files.Texts([files.Text("a.yaml", text)]), namespace="shop").findings


def edited(kind: str, path: edits.Path, value: Any) -> list[str]:
    obj = edits.applied((next(obj for obj in VALID if obj["kind"] == kind), path, value))
    return [f"{f.rule.id} {f.code}" for f in findings(obj) if f.rule.id in {"LNT-002", "LNT-110"}]


@pytest.mark.parametrize(
    ("kind", "path", "value", "expected"),
    [
        (
            "Deployment",
            ("spec", "template", "metadata", "labels", "tier"),
            "back",
            "LNT-002 selector-mismatch",
        ),
        (
            "StatefulSet",
            ("spec", "selector", "matchLabels", "app"),
            "bd",
            "LNT-002 selector-mismatch",
        ),
        ("StatefulSet", ("spec", "volumeClaimTemplates"), None, "LNT-002 invalid-reference"),
        (
            "Deployment",
            (*WEB, "resources", "requests", "memory"),
            "1G",
            "LNT-002 contradicting-fields",
        ),
        ("Deployment", (*WEB, "ports", 1, "name"), "http", "LNT-002 duplicate"),
        ("Deployment", (*WEB, "startupProbe", "exec"), None, "LNT-002 one-of"),
        ("CronJob", ("spec", "schedule"), "0 24 * * *", "LNT-002 invalid-value"),
        ("Service", ("spec", "ports", 1, "name"), None, "LNT-002 missing-field"),
        ("Deployment", (*WEB, "resources", "requests", "memory"), "128m", "LNT-110 invalid-value"),
        ("Deployment", (*WEB, "env", 1, "name"), "MODE", "LNT-110 duplicate"),
    ],
)
def test_one_mistake_is_one_finding(kind: str, path: edits.Path, value: Any, expected: str) -> None:
    assert edited(kind, path, value) == [expected]


@pytest.mark.parametrize("kind", ["Deployment", "CronJob", "Service", "Ingress", "NetworkPolicy"])
def test_a_variable_is_never_refused(kind: str) -> None:
    obj = next(obj for obj in VALID if obj["kind"] == kind)
    paths = [path for path, value in edits.fields(obj) if isinstance(value, str)]
    assert {path: found for path in paths if (found := edited(kind, path, "${VALUE}"))} == {}


def test_the_table_names_only_classes_that_exist_and_compiles() -> None:
    table = constraints._table()
    for name in " ".join([*table["refused"], *table["warned"]]).split():
        assert object_types.fields(name), name
        assert constraints._checks_of(name)


def test_an_invalid_key_of_a_secret_is_not_shown() -> None:
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "a"},
        "stringData": {"pin=hunter2": "x"},
    }
    (finding,) = findings(secret)
    assert (finding.code, "hunter2" in json.dumps(finding.as_dict())) == ("invalid-key", False)


def test_containers_of_pods_and_jobs_are_checked_at_their_own_fields() -> None:
    """Only the Pod behind a Service needs probes."""
    spec = {"containers": [{"name": "a", "image": "example.com/a"}]}
    metadata, job = (
        {"name": "a", "labels": {"app": "a"}},
        {"template": {"spec": {**spec, "restartPolicy": "Never"}}},
    )
    service = {"selector": {"app": "a"}, "ports": [{"port": 80}]}
    found = findings(
        {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec},
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "b"}, "spec": spec},
        {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": service},
        {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": job},
    )
    assert [(f.rule.id, f.line, f.field) for f in found if f.rule.id != "AVL-WRK-004"] == [
        ("AVL-PRB-001", 1, "spec.containers[name=a].readinessProbe"),
        ("AVL-WRK-005", 1, "spec.containers[name=a].image"),
        ("AVL-WRK-005", 3, "spec.containers[name=a].image"),
        ("AVL-WRK-005", 7, "spec.template.spec.containers[name=a].image"),
    ]


def with_expressions(value: Any, random: Random) -> Any:
    """Moves at least one label of each ``matchLabels`` to ``matchExpressions``."""
    if isinstance(value, list):
        return [with_expressions(item, random) for item in value]
    if not isinstance(value, dict):
        return value
    result = {key: with_expressions(child, random) for key, child in value.items()}
    if labels := result.get("matchLabels"):
        moved = random.sample(sorted(labels), random.randint(1, len(labels)))
        rules = [{"key": key, "operator": "In", "values": [labels.pop(key)]} for key in moved]
        result["matchExpressions"] = [*result.get("matchExpressions", []), *rules]
        if not labels:
            del result["matchLabels"]
    return result


def test_both_forms_of_a_selector_give_the_same_findings_for_each_mutant() -> None:
    def summary(objects: list[Any]) -> list[tuple[str, int, str, str]]:
        return sorted((f.rule.id, f.line, f.code, f.severity) for f in findings(*objects))

    random, rules = Random(0), set()  # noqa: S311
    for name, objects in set_ups():
        rewritten = [
            with_expressions(obj, random)
            if object_types.class_of(obj["apiVersion"], obj["kind"])
            else obj
            for obj in objects
        ]
        if rewritten != objects:
            expected = summary(objects)
            assert summary(rewritten) == expected, name
            rules |= {rule for rule, *_ in expected}
    assert {
        "AVL-SEL-001",
        "AVL-SEL-003",
        "AVL-PDB-001",
        "AVL-PDB-002",
        "AVL-SPR-001",
        "AVL-SPR-002",
    } <= rules


def test_a_list_of_addresses_may_be_null() -> None:
    spec = {"ports": [{"port": 80}], "externalIPs": None}
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": spec}
    assert findings(service) == []
