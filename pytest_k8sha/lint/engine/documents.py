"""The Kubernetes objects in a YAML document, and the rules for input that has none."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.lint.engine.finding import LintFinding, Report, Rule, Severity
from pytest_k8sha.lint.engine.structure import describe_type

if TYPE_CHECKING:
    from pytest_k8sha.core.errors import FileProblem
    from pytest_k8sha.core.yaml_io.tree import Mistake, Node

UNREADABLE = Rule(
    "CHL-001",
    "error",
    "A file that cannot be read",
    "It does not exist, is not text, or is not YAML. Nothing in it was checked; the exit code is 2.",
    "correct the file, or exclude it",
)
TWICE = Rule(
    "CHL-002",
    "error",
    "A key that is given twice",
    "kubectl silently drops one of the two values.",
    "remove one of the two",
)
NOT_AN_OBJECT = Rule(
    "CHL-003",
    "error",
    "A document that is not a Kubernetes object",
    "An object is a mapping with the string fields apiVersion and kind. A document with neither is only a warning: it "
    "may belong to another program.",
    "write apiVersion and kind",
)


def unreadable(rule: Rule, problem: FileProblem) -> LintFinding:
    """Reports an input that cannot be read. ``rule`` is the command's rule for that."""
    column = 1 if problem.line else 0
    return rule.finding(problem.path, problem.line, column, problem.field, problem.message)


def syntax_error(rule: Rule, path: str, mistake: Mistake) -> LintFinding:
    """Reports a key that is given twice, or else invalid YAML under ``rule``."""
    reported = rule if mistake.fatal or mistake.invalid_value else TWICE
    return reported.finding(path, mistake.line, mistake.column, mistake.field, mistake.message)


def objects(root: Node) -> list[Node]:
    """Returns the objects of a document: itself, or the items of a list."""
    kind = root.text("kind") or ""
    items = root.child("items")
    if not kind.endswith("List") or items is None:
        return [root]
    if items.value is None:  # Go programs write an empty list as null
        return []
    if not isinstance(items.value, list):
        return [root]

    result = []
    for item in items.members:
        if item.text("kind") == "List":
            result += objects(item)
        else:
            result.append(item)
    return result


def version_and_kind(report: Report, root: Node) -> tuple[str, str] | None:
    """Returns the ``apiVersion`` and ``kind`` of an object. Reports a non-empty document that lacks either."""
    if root.value is None:
        return None

    version = root.text("apiVersion")
    kind = root.text("kind")
    if version is not None and kind is not None:
        return version, kind

    problem = (
        "it has no apiVersion and kind" if isinstance(root.value, dict) else describe_type(root)
    )
    # A document with neither field probably belongs to another tool that shares the folder.
    severity: Severity = (
        "error" if "apiVersion" in root.entries or "kind" in root.entries else "warning"
    )
    report.add(NOT_AN_OBJECT, root, f"expected a Kubernetes object: {problem}", severity=severity)
    return None
