"""Keeps the values of Secrets out of findings, which name only the line and the type of a value."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.lint.engine import structure
from pytest_k8sha.lint.engine.finding import LintFinding, Report, Rule

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node

_NOT_A_KEY = re.compile(r"[^-.\w/\[\]]")
"""Without a space after the colon, YAML reads ``password:secret`` in braces as one key."""
_NOT_BASE64 = re.compile(r"[^A-Za-z0-9+/=\r\n]")
_REPLACED = re.compile(r"\$|\{\{|<path:|^ref\+")


def without_values(findings: list[LintFinding], root: Node) -> list[LintFinding]:
    """Returns the findings about the fields of a Secret, without its values."""
    nodes = {node.field: node for node in root.walk()}
    result = []
    for finding in findings:
        node = nodes[finding.field]
        remedy = finding.remedy
        message = finding.message.replace(
            structure.describe_value(node), structure.describe_type(node)
        )
        if remedy in {f"write {node.raw}", f'write "{node.raw}"'}:
            remedy = "remove the quotes" if node.style else "put the value in quotes"
        result.append(without_key(replace(finding, message=message, remedy=remedy)))
    return result


def not_encoded(path: str, root: Node, rule: Rule) -> list[LintFinding]:
    """Returns a finding for each value under ``data`` that has a character that base64 does not use. A variable, a
    template and a placeholder of the Argo CD Vault plugin are replaced before the Secret is applied."""
    if any(name.startswith("avp.") for name in root.entries_at("metadata", "annotations")):
        return []

    message = "it is not base64, so the API server rejects the Secret"
    remedy = "encode the value in base64, or put it under stringData"
    report = Report(path)
    for node in root.entries_at("data").values():
        value = node.value
        if isinstance(value, str) and _NOT_BASE64.search(value) and not _REPLACED.search(value):
            report.add(rule, node, message, key=True, remedy=remedy, code="not-base64")
    return [without_key(finding) for finding in report.findings]


def without_key(finding: LintFinding) -> LintFinding:
    """Returns the finding without a malformed key, which may contain a value."""
    match = _NOT_A_KEY.search(finding.field)
    if match is None:
        return finding
    message = re.sub(
        r"^the key .* is given twice", "a key is given twice", finding.message, flags=re.DOTALL
    )
    return replace(
        finding, field=finding.field[: match.start()].rpartition(".")[0], message=message, edits=()
    )
