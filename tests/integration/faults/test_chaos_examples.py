"""The linter on the examples of Chaos Mesh 1.2 and 2.8."""

from __future__ import annotations

from pytest_k8sha.lint.chaos.linter import Linter
from tests.chaos_linting import fix
from tests.third_party import data

CURRENT, OLD = "v2", "v1"


def examples(version: str) -> dict[str, str]:
    """The texts by path."""
    root = data(f"chaos-mesh/{version}")
    texts = {str(path.relative_to(root)): path.read_text() for path in root.rglob("*.yaml")}
    return {path: text for path, text in texts.items() if "apiVersion: chaos-mesh.org/" in text}


def errors(text: str) -> set[str]:
    return {
        finding.rule.id
        for finding in Linter().text(text, "example.yaml")
        if finding.severity == "error"
    }


def test_current_examples_have_no_false_error() -> None:
    """One example is wrong: it has `value`, and the controller reads `returnValue` (chaosimpl/jvmchaos/impl.go)."""
    texts = examples(CURRENT)
    assert len(texts) >= 40
    wrong = {path: rules for path, text in texts.items() if (rules := errors(text))}
    assert wrong == {"jvm/jvm-return-example.yaml": {"CHL-580"}}


def test_old_examples_are_reported_and_repaired() -> None:
    """What remains needs a decision: the namespace of the pods (CHL-207), and JVM faults, whose agent 2.x replaced."""
    texts = examples(OLD)
    scheduled = [path for path, text in texts.items() if "\n  scheduler:" in text]
    assert len(scheduled) >= 25
    assert [path for path in scheduled if not errors(texts[path]) - {"CHL-207"}] == []
    remaining = {path for path, text in texts.items() if errors(fix(text).text) - {"CHL-207"}}
    assert remaining == {path for path, text in texts.items() if "kind: JVMChaos" in text}
