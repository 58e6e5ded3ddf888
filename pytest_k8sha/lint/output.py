"""The result of either lint command as text for people, and as JSON and SARIF 2.1.0 for programs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from pytest_k8sha import __version__
from pytest_k8sha.core.sarif import MAX_RESULTS, sarif_log, sarif_notification, sarif_rule
from pytest_k8sha.core.text import plural, printable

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
    """Yields each finding with its remedy, the totals, and what was not checked."""
    for finding in fixed:
        yield fixed_line(finding)

    for finding in result.findings:
        yield line(str(finding))
        yield line(remedy_line(finding))

    totals = [plural(result.count(severity), severity) for severity in _SEVERITIES]
    if result.allowed:
        totals.append(f"{len(result.allowed)} allowed by comments")
    if result.accepted:
        totals.append(f"{len(result.accepted)} accepted by exceptions")

    objects = plural(result.objects, result.subject)
    yield f"{', '.join(totals)} in {objects} in {plural(result.files, 'file')}"
    yield from map(line, result.remarks())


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
        **result.details(),
    }


def sarif(result: LintResult) -> dict[str, Any]:
    """The result as a SARIF 2.1.0 log with one run. Columns count characters; allowed findings are suppressed.
    Notifications name what was not checked."""
    catalogue = result.catalogue()
    index = {rule.id: number for number, rule in enumerate(catalogue)}
    results = [_sarif_result(finding, index[finding.rule.id]) for finding in result.findings]
    for finding in result.allowed:
        results.append(_sarif_result(finding, index[finding.rule.id], {"kind": "inSource"}))
    for finding in result.accepted:
        suppression = {"kind": "external", "status": "accepted", "justification": finding.accepted}
        results.append(_sarif_result(finding, index[finding.rule.id], suppression))

    notifications = [sarif_notification("note", remark) for remark in result.remarks()]
    if len(results) > MAX_RESULTS:
        message = f"only the {MAX_RESULTS:,} most severe of {len(results):,} findings are listed"
        notifications.insert(0, sarif_notification("warning", message))
        results.sort(
            key=lambda entry: (bool(entry["suppressions"]), _SEVERITIES.index(entry["level"]))
        )
        del results[MAX_RESULTS:]

    # GitHub rejects the log of an unsuccessful run, so one unreadable file must not hide the other findings. After a
    # successful run without results, it would close all alerts.
    has_read_nothing = result.unreadable and not result.objects
    invocation: dict[str, Any] = {
        "executionSuccessful": not (has_read_nothing or result.missed_everything),
        "exitCode": result.exit_code,
    }
    if notifications:
        invocation["toolExecutionNotifications"] = notifications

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
