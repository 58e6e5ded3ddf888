"""A lint rule is declared once, with its function, and everything else derives from that."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.lint import linter, output, reference, rules
from pytest_k8sha.lint.containers.pods import Scope
from pytest_k8sha.lint.declarations import lint_rule
from pytest_k8sha.lint.engine.finding import FieldPath, Rule
from pytest_k8sha.lint.for_systems.system_rules import LintRules
from pytest_k8sha.lint.manifest_set import ManifestSet
from pytest_k8sha.lint.sources import files
from pytest_k8sha.lint.sources.objects import read
from tests import third_party

ROOT = Path(__file__).parents[3]
CACHE = "apiVersion: cache.example.com/v1\nkind: Cache\nmetadata: {name: web, namespace: shop}\nspec:\n  size: 1\n"
KIND = ("cache.example.com", "Cache")
SMALL = Rule(
    "EXA-001",
    "warning",
    "A cache with one member",
    "Its loss empties the cache.",
    "set spec.size: 3",
)


@lint_rule(SMALL, kinds=[KIND])
def size(cache, _scope):
    if cache["spec"]["size"] < 2:
        yield SMALL.failed("one-member", FieldPath(cache) / "spec" / "size", "it has one member")


def lint(text):
    return linter.lint(files.Texts([files.Text("cache.yaml", text)]))


def test_a_declared_function_runs_and_its_finding_has_the_object_and_the_line(monkeypatch):
    monkeypatch.setattr(linter, "rules_for", lambda _: [LintRules.of(__name__)])
    result = lint(CACHE)
    (finding,) = result.findings
    assert (finding.rule, finding.line, finding.field, finding.remedy) == (
        SMALL,
        5,
        "spec.size",
        SMALL.remedy,
    )
    assert finding.object == ObjectRef("Cache", "web", "shop", "cache.example.com/v1")
    assert output.as_dict(result)["findings"][0]["object"] == finding.object.as_dict()
    assert (
        output.sarif(result)["runs"][0]["results"][0]["properties"]["object"]
        == finding.object.as_dict()
    )


def test_a_result_is_placed_by_its_object_and_not_by_its_subject(monkeypatch):
    (finding,) = size(read(files.Text("cache.yaml", CACHE)).manifests[0].data, None)
    reworded = finding.failed(
        "other words", "it is small", about=finding.object, field="spec.size", code="small"
    )
    monkeypatch.setattr(rules, "judge", lambda _: [("AVL-WRK-001", reworded)])
    assert [(placed.line, placed.object) for placed in lint(CACHE).findings] == [
        (5, finding.object)
    ]


@pytest.mark.parametrize("inputs", [{}, {"kinds": [KIND], "images": ["cache"]}])
def test_a_declaration_needs_one_input(inputs):
    with pytest.raises(UsageError):
        lint_rule(SMALL, **inputs)(lambda *_: ())


def test_a_rule_for_an_image_that_is_not_described_is_an_error():
    with pytest.raises(UsageError):
        LintRules.of(lint_rule(SMALL, images=["cache"])(lambda _: ()))


def test_every_rule_and_function_in_the_source_is_collected():
    source = "".join(path.read_text() for path in (ROOT / "pytest_k8sha").rglob("*.py"))
    assert sorted(re.findall(r'= Rule\(\s*"(LNT-\d+)"', source)) == list(reference.descriptions())
    functions = {declaration.function for declaration in reference.declarations()}
    assert len(re.findall(r"(?m)^@(?:lint|set)_rule\(", source)) == len(functions)


def test_functions_report_only_the_rules_that_they_declare():
    declarations, reported, undeclared = reference.declarations(), set(), set()
    for path in third_party.data("../handbook").glob("*.yaml"):
        manifests = read(files.Text(str(path), path.read_text())).manifests
        scope = Scope(ManifestSet(manifests, "default").inventory.objects)
        for declaration in declarations:
            for obj in (obj for kind in declaration.kinds for obj in scope.objects(*kind)):
                ids = {finding.rule for finding in declaration.function(obj, scope)}
                reported |= ids
                undeclared |= {
                    (declaration.function, rule)
                    for rule in ids - {rule.id for rule in declaration.rules}
                    if "LNT" in rule
                }
    assert len(reported) > 10
    assert undeclared == set()


def test_the_reference_has_the_section_that_each_rule_links_to():
    sections = {
        f"docs/lint-rules.md#{name.lower()}"
        for name in re.findall(r"(?m)^## (.+)", reference.markdown())
    }
    assert sections == {rule.anchor for rule in reference.rules()}
