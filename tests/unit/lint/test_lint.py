"""`k8sha lint`: nothing on a good folder, and each rule on the one change that it is there for."""

from __future__ import annotations

import copy
import json
import shutil
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from kubernetes.client import models

from pytest_k8sha.clusters.kube import object_types
from pytest_k8sha.core.catalogue.check_index import bundled_checks
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.yaml_io import tree
from pytest_k8sha.lint import reference, rules
from pytest_k8sha.lint.linter import Result, lint
from pytest_k8sha.lint.sources import files

if TYPE_CHECKING:
    from collections.abc import Iterator
from tests.canaries import set_ups

RULES = [rule for rule in reference.rules() if "LNT-001" <= rule.id <= "LNT-004"]

DATA = Path(__file__).parents[1] / "data" / "lint"
SUITES = Path(__file__).parents[3] / "suites"


def linted(*paths: Path, **options: str) -> Result:
    return lint(files.read(paths), **options)


def places(result: Result) -> set[tuple[str, str, int]]:
    """The rule, file and line of each finding."""
    return {(f.rule.id, Path(f.path).name, f.line) for f in result.findings}


def test_a_good_folder_has_no_findings() -> None:
    """Nothing is found, and something was judged by most rules."""
    result = linted(DATA / "good")
    assert result.findings == []
    assert result.exit_code == 0
    assert result.judged > 30


def test_a_good_service_of_the_suites_has_no_findings() -> None:
    """The set-up on which every check of availability passes on a cluster passes here as well."""
    assert linted(SUITES.parent / "fixtures" / "workloads" / "good.yaml").findings == []


CASES = {
    "AVL-WRK-001": ("web.yaml", "minReplicas: 3", "minReplicas: 1", 8, {"AVL-HPA-001"}),
    "AVL-WRK-002": ("web.yaml", "minReplicas: 3", "minReplicas: 2", 8, set()),
    "AVL-WRK-003": ("web.yaml", "seconds: 10}", "seconds: 0}", 36, set()),
    "AVL-WRK-004": ("web.yaml", "limits: {memory: 128Mi}", "limits: {}", 37, {"LNT-111"}),
    "AVL-WRK-005": ("web.yaml", "web:1.4.2", "web:latest", 26, set()),
    "AVL-WRK-006": ("web.yaml", "maxUnavailable: 0", "maxUnavailable: 2", 12, set()),
    "AVL-SPR-001": ("web.yaml", "DoNotSchedule", "ScheduleAnyway", 18, set()),
    "AVL-SPR-002": ("web.yaml", "Policy: Honor", "Policy: Ignore", 22, set()),
    "AVL-PRB-001": ("web.yaml", "readinessProbe:", "startupProbe:", 25, set()),
    "AVL-PRB-002": ("web.yaml", "path: /alive", "path: /ready", 33, set()),
    "AVL-PDB-001": (
        "web.yaml",
        "matchLabels: {app: web}\n---\napiVersion: auto",
        "matchLabels: {app: wbe}\n---\napiVersion: auto",
        5,
        {"AVL-SEL-001"},
    ),
    "AVL-PDB-002": ("ledger.yaml", "minAvailable: 2", "minAvailable: 100%", 23, set()),
    "AVL-SEL-001": ("web.yaml", "selector: {app: web}", "selector: {app: wbe}", 45, set()),
    "AVL-SEL-002": ("web.yaml", "port: {name: http}", "port: {name: https}", 81, set()),
    "AVL-SEL-003": ("ledger.yaml", "app: ledger", "app: web", 33, {"AVL-PDB-001", "AVL-SEL-001"}),
    "AVL-STS-001": ("ledger.yaml", "clusterIP: None", "type: ClusterIP", 31, set()),
    "AVL-HPA-001": ("web.yaml", "Deployment, name: web}", "Deployment, name: wbe}", 61, set()),
    "AVL-HPA-003": ("web.yaml", "WindowSeconds: 300", "WindowSeconds: 0", 65, set()),
    "AVL-ING-002": ("web.yaml", '-tries: "3"', '-tries: "1"', 72, set()),
    "TEN-ACC-008": (
        "tenant.yaml",
        "ServiceAccount, name: web",
        "ServiceAccount, name: default",
        58,
        set(),
    ),
    "TEN-ACC-011": (
        "tenant.yaml",
        "ServiceAccount, name: web, namespace: shop",
        "User, name: system:anonymous",
        58,
        set(),
    ),
    "TEN-NET-015": ("tenant.yaml", "matchLabels: {app: web}", "matchLabels: {app: wbe}", 37, set()),
    "TEN-POL-007": ("tenant.yaml", "[CREATE, UPDATE]", "[CREATE]", 66, set()),
    "TEN-QUO-003": ("tenant.yaml", "    services.nodeports: 1\n", "", 10, set()),
    "LNT-001": ("web.yaml", "replicas: 3", "replicas: {{ .Values.replicas }}", 8, set()),
    "LNT-002": ("web.yaml", 'value: "8080"', "value: 8080", 30, set()),
    "LNT-003": ("web.yaml", "readinessProbe:", "readynessProbe:", 31, {"AVL-PRB-001"}),
    "LNT-004": ("web.yaml", "autoscaling/v2", "autoscaling/v2beta2", 57, set()),
}
"""By rule: a file of the good folder, a text in it and what takes its place, the line of the finding, and the other
rules that have to say something of the same mistake."""


@pytest.mark.parametrize("rule", CASES)
def test_each_rule_catches_its_mistake(rule: str, tmp_path: Path) -> None:
    """One change of the good folder is found by the rule, at its line, and by no rule that it does not concern."""
    name, old, new, line, others = CASES[rule]
    folder = shutil.copytree(DATA / "good", tmp_path / "shop")
    text = (folder / name).read_text()
    assert old in text
    (folder / name).write_text(text.replace(old, new))
    result = linted(folder)
    assert (rule, name, line) in places(result)
    assert {finding.rule.id for finding in result.findings} == {rule, *others}


def _fields(value: Any, path: tuple[Any, ...] = ()) -> Iterator[tuple[Any, ...]]:
    below = (
        value.items()
        if isinstance(value, dict)
        else enumerate(value)
        if isinstance(value, list)
        else ()
    )
    for key, member in below:
        yield (*path, key)
        yield from _fields(member, (*path, key))


OBJECTS = [
    document.root.plain()
    for file in sorted((DATA / "good").iterdir())
    for document in tree.parse(file.read_text())[0]
]
FIELDS = [(index, *path) for index, obj in enumerate(OBJECTS) for path in _fields(obj)]


@given(
    st.sampled_from(FIELDS),
    st.sampled_from(
        [None, [], {}, "x", "", 0, -1, True, 1.5, [None], ["x"], [{}], {"x": "y"}, "50%", "${NAME}"]
    ),
)
@example((0, "spec"), "${NAME}")
def test_no_value_in_any_field_is_too_much(path: tuple[Any, ...], value: Any) -> None:
    """Whatever a field holds, the rules judge the other objects."""
    objects = copy.deepcopy(OBJECTS)
    parent: Any = objects
    for step in path[:-1]:
        parent = parent[step]
    parent[path[-1]] = value
    text = "\n---\n".join(map(json.dumps, objects))
    assert lint(files.Texts([files.Text("shop.yaml", text)])).judged


def test_every_rule_has_its_case() -> None:
    """A rule that no manifest is known to break would prove nothing. A check without a case needs a mutant on which the
    linter reports it."""
    judged = {spec.id for spec in bundled_checks().values() if spec.on_manifests}
    assert {*CASES} - judged == {rule.id for rule in RULES}
    for check in judged - {*CASES}:
        texts = [
            "\n---\n".join(map(json.dumps, objects))
            for objects, checks in set_ups().values()
            if check in checks
        ]
        results = (lint(files.Texts([files.Text("mutant.yaml", text)])) for text in texts)
        assert check in {finding.rule.id for result in results for finding in result.findings}
    manual = (SUITES.parent / "docs" / "lint.md").read_text()
    assert [rule for rule in CASES if rule not in manual] == []


def test_a_check_of_workloads_that_cannot_run_on_manifests_is_named() -> None:
    specs = [
        spec
        for spec in bundled_checks().values()
        if "inventory" in spec.fixtures and not spec.on_manifests
    ]
    # It runs the LNT rules.
    reading = {spec.id for spec in specs if spec.impact <= Impact.REHEARSE} - {"AVL-CFG-001"}
    assert reading <= {*rules.NEED_A_CLUSTER}
    assert not {*CASES} & {*rules.NEED_A_CLUSTER}


def test_a_mistake_in_one_folder_does_not_change_the_findings_of_another(tmp_path: Path) -> None:
    """Neither a file that cannot be read, nor two files with the same object."""
    documents = (DATA / "good" / "web.yaml").read_text().split("\n---\n")
    for folder in ("good", "bare", "broken"):
        (tmp_path / folder).mkdir()
        for index, document in enumerate(documents):
            if folder == "good" or "PodDisruptionBudget" not in document:
                (tmp_path / folder / f"{index}.yaml").write_text(document)
    (tmp_path / "broken" / "budget.yaml").write_text("a: [")
    assert "AVL-PDB-001" in [check for check, _, _ in linted(tmp_path / "broken").unknown]
    (tmp_path / "broken" / "copy.yaml").write_text(documents[0])
    findings = {
        (Path(finding.path).parent.name, finding.rule.id) for finding in linted(tmp_path).findings
    }
    assert {finding for finding in findings if finding[0] != "broken"} == {("bare", "AVL-PDB-001")}


@pytest.mark.parametrize(
    ("version", "kind", "spec", "rule", "advice"),
    [
        (
            "apiextensions.k8s.io/v1beta1",
            "CustomResourceDefinition",
            {},
            "LNT-004",
            "apiextensions.k8s.io/v1",
        ),
        ("policy/v1beta1", "PodSecurityPolicy", {}, "LNT-004", "Pod Security Admission"),
        ("apps/v1", "Service", {}, "LNT-004", "write apiVersion: v1"),
        (
            "v1",
            "Service",
            {"ports": [{"port": "${HTTP}"}, {"port": "$GRPC"}]},
            "LNT-001",
            "envsubst",
        ),
    ],
)
def test_what_cannot_be_applied_is_one_finding(
    version: str, kind: str, spec: Any, rule: str, advice: str
) -> None:
    """A removed version, a removed kind, a wrong group, variables of a template."""
    text = json.dumps(
        {"apiVersion": version, "kind": kind, "metadata": {"name": "a"}, "spec": spec}
    )
    (finding,) = lint(files.Texts([files.Text("a.json", text)])).findings
    assert (finding.rule.id, advice in finding.message + finding.remedy) == (rule, True)


def test_the_linter_knows_each_field_of_the_client() -> None:
    """After an upgrade of the client, run ``python -m ci.generators.object_types``."""
    for name in (
        "V1PodSpec",
        "V1Container",
        "V1Volume",
        "V1ServiceSpec",
        "V1JobSpec",
        "V1StatefulSetSpec",
    ):
        assert {*getattr(models, name).attribute_map.values()} <= object_types.fields(name).keys()
    assert object_types.fields("V1ServicePort")["port"] == object_types.Field("int", required=True)


@pytest.mark.parametrize(
    ("verb", "selector", "reported"),
    [
        ("create", "role: worker", False),
        ("get", "role: worker", True),
        ("create", "app: wbe", True),
    ],
)
def test_a_service_may_select_pods_that_a_program_creates(
    verb: str, selector: str, reported: bool
) -> None:
    """A wrong value of a label that the templates have is still a finding."""
    text = (
        (DATA / "good" / "web.yaml")
        .read_text()
        .replace("selector: {app: web}", f"selector: {{{selector}}}")
    )
    role = {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "Role",
        "metadata": {"name": "web"},
    }
    role_text = json.dumps(
        {**role, "rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": [verb]}]}
    )
    result = lint(files.Texts([files.Text("web.yaml", text), files.Text("role.json", role_text)]))
    assert ("AVL-SEL-001" in {finding.rule.id for finding in result.findings}) == reported
