"""Exports the findings of the linter as Report and ClusterReport objects of OpenReports."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pytest_k8sha.results.formats.openreports import Entry, report_entry, report_list

if TYPE_CHECKING:
    from pytest_k8sha.lint.engine.finding import LintFinding
    from pytest_k8sha.lint.linter import Result

_LINT = {"error": ("fail", "high"), "warning": ("warn", "medium"), "note": ("warn", "low")}
"""The result and the severity in OpenReports for each severity of the linter."""


def of_lint(result: Result) -> dict[str, Any]:
    """Returns a List with the findings of the linter, and with what it did not check."""
    entries = []
    for rule, subject, reason in result.unknown:
        entries.append(report_entry(rule, "error", f"{subject}: {reason}"))
    for skipped in result.skipped:
        entries.append(report_entry("not-checked", "skip", f"{skipped.name}: {skipped.reason}"))
    for finding in (*result.findings, *result.accepted):
        entries.append(_lint_entry(finding, finding.accepted))
    for finding in result.allowed:
        entries.append(_lint_entry(finding, "by a comment"))
    return report_list({"lint": entries})


def _lint_entry(finding: LintFinding, accepted: str) -> Entry:
    """Returns the entry for a finding of the linter. An accepted one is a ``skip``, and an unchecked one an
    ``error``.
    """
    outcome, severity = _LINT[finding.severity]
    if accepted:
        outcome = "skip"
    elif finding.is_unchecked:
        outcome = "error"

    entry = report_entry(
        finding.rule.id,
        outcome,
        finding.message,
        finding.object,
        finding.code,
        file=f"{finding.path}:{finding.line}",
        remedy=finding.remedy,
        accepted=accepted,
    )
    return entry | {"severity": severity}
