"""The rules for the objects of a tenant: silent on good manifests, and each finds the one change made for it."""

from __future__ import annotations

import pytest

from pytest_k8sha.lint import reference
from pytest_k8sha.lint.engine.finding import LintFinding
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from tests.unit.lint.tenant_cases import ACCOUNT, GOOD, MISTAKES

RULES = [rule for rule in reference.rules() if "LNT-080" <= rule.id <= "LNT-088"]


def findings(text: str) -> list[LintFinding]:
    result = lint(files.Texts([files.Text("tenants.yaml", text)]))
    assert [entry for entry in result.unknown if entry[0].startswith("LNT")] == []
    return [finding for finding in result.findings if finding.rule in RULES]


def test_good_manifests_have_no_findings() -> None:
    assert findings(GOOD) == []


@pytest.mark.parametrize(
    ("expected", "line", "old", "new"), MISTAKES, ids=[row[0] for row in MISTAKES]
)
def test_each_mistake_is_found_on_its_line(expected: str, line: str, old: str, new: str) -> None:
    text = GOOD.replace(old, new)
    (finding,) = findings(text)
    assert f"{finding.rule.id} {finding.severity} {finding.code}" == expected
    assert line in text.split("\n")[finding.line - 1]


@pytest.mark.parametrize(
    "replacements",
    [
        ("[configmaps]", "[endpoints]", "{kind: Group, name: engineers}", ACCOUNT),
        ("[configmaps]", "[secrets], resourceNames: [token]"),
        ("{kind: User, name: kim}", ACCOUNT),
        ("serves: payments", "name: shop", "  labels: {pod", "  labels: {name: shop, pod"),
        ('["", apps], resources', '["", example.com], resources'),
        ("seats: 4", 'seats: "${SEATS}"'),
    ],
    ids=[
        "a controller",
        "a named secret",
        "a pod account",
        "a label that is set",
        "another group",
        "a variable",
    ],
)
def test_what_may_be_intended_is_not_reported(replacements: tuple[str, ...]) -> None:
    text = GOOD
    for old, new in zip(replacements[::2], replacements[1::2], strict=True):
        assert old in text
        text = text.replace(old, new)
    assert findings(text) == []
