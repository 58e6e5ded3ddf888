"""Lints texts, and returns the findings of the rules for monitoring."""

from __future__ import annotations

import json
from typing import Any

from pytest_k8sha.lint.engine.finding import LintFinding
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files


def findings(*documents: Any) -> list[LintFinding]:
    """Each document is a file: a text, or an object."""
    texts = [text if isinstance(text, str) else json.dumps(text) for text in documents]
    result = lint(
        files.Texts([files.Text(f"{number}.yaml", text) for number, text in enumerate(texts)])
    )
    assert [str(f) for f in result.findings if f.rule.id in {"LNT-001", "LNT-002", "LNT-003"}] == []
    assert [entry for entry in result.unknown if entry[0].startswith("LNT")] == []
    return [finding for finding in result.findings if "LNT-065" <= finding.rule.id <= "LNT-079"]


def codes(*documents: Any) -> list[str]:
    return [f"{finding.severity} {finding.code}" for finding in findings(*documents)]


def custom(kind: str, spec: Any, namespace: str = "monitoring", **labels: str) -> dict[str, Any]:
    metadata = {"name": "main", "namespace": namespace, "labels": labels}
    return {
        "apiVersion": "monitoring.coreos.com/v1",
        "kind": kind,
        "metadata": metadata,
        "spec": spec,
    }


def rule_object(*rules: dict[str, Any], **group: Any) -> dict[str, Any]:
    return custom("PrometheusRule", {"groups": [{"name": "shop", "rules": list(rules), **group}]})
