"""Formats lint results as text, JSON and SARIF 2.1.0."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from pytest_k8sha import __version__
from pytest_k8sha.core.text import printable
from pytest_k8sha.lint.engine.sarif import MAX_RESULTS, sarif_log, sarif_notification, sarif_rule

if TYPE_CHECKING:
    from pytest_k8sha.lint.engine.finding import LintFinding, Rule
    from pytest_k8sha.lint.engine.result import LintResult

_SEVERITIES = ("error", "warning", "note")


def line(text: str) -> str:
    """One line that cannot start a workflow command or an escape sequence. Spaces stay, because it may hold a path."""
    if text.isprintable() and "::" not in text and "##" not in text:
        return text  # nearly every line, and much faster
    return printable(text.replace("\n", " "))


def remedy_line(finding: LintFinding) -> str:
    return f"    remedy: {finding.remedy}{' (--fix writes it)' if finding.fixable else ''}"


def fixed_line(finding: LintFinding) -> str:
    where = f"{finding.path}:{finding.line}:{finding.column}"
    return line(f"{where}: fixed: {finding.rule.id} {finding.field}: {finding.remedy}")


def text(result: LintResult, fixed: Sequence[LintFinding] = ()) -> Iterator[str]:
    """Yields each finding with its remedy, then a summary line."""
    for finding in fixed:
        yield fixed_line(finding)

    for finding in result.findings:
        yield line(str(finding))
        yield line(remedy_line(finding))

    totals = [counted(result.count(severity), severity) for severity in _SEVERITIES]
    if result.allowed:
        totals.append(f"{len(result.allowed)} allowed by comments")
    if result.accepted:
        totals.append(f"{len(result.accepted)} accepted by exceptions")

    objects = counted(result.objects, result.subject)
    yield f"{', '.join(totals)} in {objects} in {counted(result.files, 'file')}"


def counted(count: int, noun: str) -> str:
    """Returns a number with a regular noun, such as ``1 file`` or ``2 files``."""
    return f"{count} {noun}" if count == 1 else f"{count} {noun}s"


def as_dict(result: LintResult, fixed: Sequence[LintFinding] = ()) -> dict[str, Any]:
    """Returns the result for JSON output."""
    totals = {severity: result.count(severity) for severity in _SEVERITIES}
    return {
        "tool": result.tool,
        "version": __version__,
        "files": result.files,
        "objects": result.objects,
        "totals": totals,
        "exit_code": result.exit_code,
        "allowed": [finding.as_dict() for finding in result.allowed],
        "findings": [finding.as_dict() for finding in result.findings],
        "fixed": [finding.as_dict() for finding in fixed],
    }


def sarif(result: LintResult, catalogue: Sequence[Rule] | None = None) -> dict[str, Any]:
    """The result as a SARIF 2.1.0 log with one run. Columns count characters; allowed findings are suppressed.
    ``catalogue`` has the rules of the findings, by default ``result.catalogue()``."""
    catalogue = catalogue or result.catalogue()
    index = {rule.id: number for number, rule in enumerate(catalogue)}
    results = [_sarif_result(finding, index[finding.rule.id]) for finding in result.findings]
    for finding in result.allowed:
        results.append(_sarif_result(finding, index[finding.rule.id], {"kind": "inSource"}))
    for finding in result.accepted:
        suppression = {"kind": "external", "status": "accepted", "justification": finding.accepted}
        results.append(_sarif_result(finding, index[finding.rule.id], suppression))

    invocation: dict[str, Any] = {
        # GitHub rejects the log of an unsuccessful run, so one unreadable file must not hide the other findings.
        "executionSuccessful": not result.unreadable or result.objects > 0,
        "exitCode": result.exit_code,
    }
    if len(results) > MAX_RESULTS:
        message = f"only the {MAX_RESULTS:,} most severe of {len(results):,} findings are listed"
        invocation["toolExecutionNotifications"] = [sarif_notification("warning", message)]
        results.sort(
            key=lambda entry: (bool(entry["suppressions"]), _SEVERITIES.index(entry["level"]))
        )
        del results[MAX_RESULTS:]

    rules = [_sarif_rule(rule) for rule in catalogue]
    return sarif_log(result.tool, rules, invocation, results, columnKind="unicodeCodePoints")


def _sarif_rule(rule: Rule) -> dict[str, Any]:
    return sarif_rule(
        rule.id,
        title=rule.title,
        description=rule.why,
        help_text=f"Remedy: {rule.remedy}. See {rule.anchor}.",
        level=rule.severity,
        properties={"documentation": rule.anchor},
    )


def _sarif_result(
    finding: LintFinding, index: int, suppression: dict[str, str] | None = None
) -> dict[str, Any]:
    """Returns the SARIF result of a finding. ``index`` is the position of its rule in the log."""
    message = f"{finding.field}: {finding.message}" if finding.field else finding.message
    result: dict[str, Any] = {
        "ruleId": finding.rule.id,
        "ruleIndex": index,
        "level": finding.severity,
        "message": {"text": f"{message}. Remedy: {finding.remedy}."},
        "locations": [_sarif_location(finding)],
        # In SARIF, a missing list means that nothing is known about suppressions.
        "suppressions": [suppression] if suppression else [],
    }
    if finding.new is not None:
        result["baselineState"] = "new" if finding.new else "unchanged"
    if finding.object:
        result["properties"] = {"object": finding.object.as_dict()}
    return result


def _sarif_location(finding: LintFinding) -> dict[str, Any]:
    physical: dict[str, Any] = {"artifactLocation": {"uri": quote(finding.path.replace("\\", "/"))}}
    if finding.line:
        physical["region"] = {"startLine": finding.line, "startColumn": finding.column}

    location: dict[str, Any] = {"physicalLocation": physical}
    if finding.field:
        location["logicalLocations"] = [{"fullyQualifiedName": finding.field}]
    return location
