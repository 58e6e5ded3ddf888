"""Turns the findings of the linter into a report, so that they get the exceptions, causes and order of a run."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.catalogue.check_index import installed_checks
from pytest_k8sha.core.catalogue.declaration import Cause
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.lint.engine.finding import without_indexes
from pytest_k8sha.lint.linter import NO_INPUT
from pytest_k8sha.results.findings import Offender, offenders
from pytest_k8sha.results.model import ReportModel, Result
from pytest_k8sha.results.problems import Consequence, TodoItem, object_problems, todo_list
from pytest_k8sha.results.problems.cause_table import cause_table

if TYPE_CHECKING:
    from pytest_k8sha.lint.engine.finding import LintFinding
    from pytest_k8sha.lint.linter import Result as LintResult
    from pytest_k8sha.results.exceptions import Rule

_SEVERITIES = {"error": "high", "warning": "medium", "note": "low"}
_NO_RUN: dict[str, Any] = dict.fromkeys(
    ("suite", "impact", "cluster", "nodeid", "reason", "started", "run"), ""
)


def report_of(findings: Iterable[LintFinding]) -> tuple[ReportModel, list[LintFinding]]:
    """Returns the report, and the findings in the order that it has them."""
    groups = grouped(((not f.broken, f.own_severity, f.rule.id), f) for f in findings)
    results = []
    ordered = []
    # The first finding of a problem decides how urgent it is.
    for key in sorted(groups):
        results.append(_result(groups[key]))
        ordered += groups[key]
    return ReportModel(results, [], [], []), ordered


def _result(findings: Sequence[LintFinding]) -> Result:
    """Returns the findings of one rule as a failed result.

    Each of the linter's own rules is a cause. Its warnings are likely faults, and so come before advice.
    """
    first = findings[0]
    rule = first.rule
    severity = _SEVERITIES[first.own_severity]
    causes = list[Cause]()
    if first.outcome is None:
        is_fault = first.broken or first.own_severity == "warning"
        causes.append(
            Cause(rule.id.lower(), "broken" if is_fault else "loss", f"{{object}}: {rule.title}")
        )
    elif first.own_severity == rule.severity:
        severity = installed_checks()[rule.id].severity.name.lower()

    texts: dict[str, Any] = {
        "check": rule.id,
        "title": rule.title,
        "why": rule.why,
        "remedy": rule.remedy,
        **_NO_RUN,
    }
    result = Result(
        **texts,
        severity=severity,
        controls=(),
        verdict=Verdict.FAILED,
        duration=0,
        unfinished="",
        causes=(*causes,),
    )
    return replace(result, findings=tuple(map(_recorded, findings)))


def _recorded(finding: LintFinding) -> Finding:
    """Converts a finding of the linter to one of a report.

    The finding of a check is the same as on a cluster. That of a lint rule is named by its object and field.
    """
    if finding.outcome is not None:
        # Only an exception may accept a finding, and not its check.
        return replace(finding.outcome, purpose=finding.purpose, accepted="")
    ref = finding.object or ObjectRef.for_name(finding.path, "File")
    subject = f"{ref} {without_indexes(finding.field)}".strip()
    return Finding(
        subject, Verdict.FAILED, finding.message, code=finding.code or "invalid", object=ref
    )


def for_manifests(rules: Iterable[Rule]) -> list[Rule]:
    """Returns the exceptions without their clusters. Manifests name no cluster, so those of all clusters apply."""
    return [rule.model_copy(update={"cluster": "", "uid": ""}) for rule in rules]


def classify(result: LintResult, rules: Sequence[Rule]) -> None:
    """Gives each finding its id and cause, decides whether that of a check is broken, and moves the accepted ones."""
    model, ordered = report_of(result.findings)
    expired, unknown_causes = _apply_exceptions(model, rules)
    causes = {o.id: problem.cause for problem in object_problems(model) for o in problem.findings}

    classified = {}
    for finding, offender in zip(ordered, offenders(model), strict=True):
        is_broken = finding.own_severity == "error" and _has_broken_cause(offender)
        classified[id(finding)] = replace(
            finding,
            id=offender.id,
            cause=causes[offender.id],
            has_broken_cause=finding.has_broken_cause or is_broken,
            accepted="" if finding.code == NO_INPUT else offender.accepted,
            expired=offender.id in expired,
        )

    findings = [classified[id(finding)] for finding in result.findings]
    result.findings = [finding for finding in findings if not finding.accepted]
    result.accepted = [finding for finding in findings if finding.accepted]

    count = sum(finding.expired for finding in findings)
    if count:
        result.notes.append(f"findings whose exceptions have expired: {count}")
    for name in unknown_causes:
        result.notes.append(f"an exception has the unknown cause {name}")


def _apply_exceptions(model: ReportModel, rules: Sequence[Rule]) -> tuple[set[str], list[str]]:
    """Returns the ids of the findings whose exceptions have expired, and the unknown causes that exceptions name."""
    if not rules:
        return set(), []

    from pytest_k8sha.results import exceptions  # imports pydantic

    outcome = exceptions.apply(model, for_manifests(rules))
    expired = {offender.id for offender, _ in outcome.expired}
    unused = {rule.problem for rule, _ in outcome.unused if rule.problem and not rule.findings}
    return expired, sorted(unused - cause_table().causes.keys())


def _has_broken_cause(offender: Offender) -> bool:
    """Whether the cause of a finding means that the object is refused, or is broken now."""
    row = cause_table().find(offender)
    if row is None or offender.suggestion:
        return False
    cause, _ = row
    return cause.refused or cause.consequence is Consequence.BROKEN


def ranked(findings: Iterable[LintFinding]) -> list[tuple[TodoItem, list[LintFinding]]]:
    """Returns the to-do list of classified findings. Several files can have a finding with the same id."""
    model, ordered = report_of(findings)
    by_id = grouped((finding.id, finding) for finding in ordered)

    entries = []
    for item in todo_list(object_problems(model)):
        members = []
        for problem in item.problems:
            for offender in problem.findings:
                members += by_id.pop(offender.id, [])
        entries.append((item, members))
    return entries
