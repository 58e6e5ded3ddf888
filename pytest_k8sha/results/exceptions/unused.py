"""Explains why an exception covers nothing. It advises removing one only if the run shows that its finding is gone."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.upgrade import finding_texts
from pytest_k8sha.results import chart_versions
from pytest_k8sha.results.exceptions.rules import Rule, matches
from pytest_k8sha.results.findings import foreign_clusters, of_result, stable
from pytest_k8sha.results.ownership import exposure
from pytest_k8sha.results.ownership.teams import may_hide
from pytest_k8sha.results.problems.cause_table import cause_table
from pytest_k8sha.results.tracking.coverage import Coverage

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.problems import Problem


def why_unused(rule: Rule, model: ReportModel, every: list[Problem], applicable: list[Rule]) -> str:
    """Returns why an exception covers nothing. Empty if the run says nothing about it.

    ``every`` are the problems of the report, and ``applicable`` the exceptions that are not tied to another cluster.
    """
    if rule.problem:
        return _why_no_problem(rule, model, every)
    if rule.subjects:  # none of them is used, so the first stands for all
        first = rule.for_subject(rule.subjects[0])
        return _why_no_finding(first, model, [first] if rule in applicable else [])
    return _why_no_finding(rule, model, applicable)


def _why_no_problem(rule: Rule, model: ReportModel, every: list[Problem]) -> str:
    """Explains an exception for a problem. Empty unless the check that shows its cause ran for all namespaces."""
    named = [problem for problem in every if rule.names(problem, problem.findings[0])]
    if named and rule.only_suggestions and not any(problem.suggestion for problem in named):
        return "it accepts a suggestion, which has become a problem"
    if named:
        return "the problem has permissions, ports or other findings that it does not list: `k8sha accept` adds them"

    cause = cause_table().causes.get(rule.problem)
    if not (cause or rule.findings):
        return "unknown cause: `k8sha findings` lists the causes"

    # A cause lists its checks as "CHECK CODE". The first one shows it best.
    checks = cause.checks if cause else [finding.check for finding in rule.findings]
    check, _, code = next(iter(checks), "").partition(" ")
    results = [r for r in model.results if r.name == check and rule.cluster in {"", r.cluster}]
    is_filtered = any(result.selection or result.namespaces for result in results)
    if is_filtered or not Coverage(results).complete:
        return ""
    if code in exposure.CODES:  # only a filtered report has these
        return ""

    return "the run found no such problem"


def _why_no_finding(rule: Rule, model: ReportModel, applicable: list[Rule]) -> str:
    """Explains an exception for a finding. Empty if its check did not run, or a filter may hide the finding."""
    results = [r for r in model.results if (r.name, r.cluster) == (rule.check, rule.cluster)]
    if all(result.verdict is Verdict.NOT_EVALUATED for result in results):
        return ""
    if may_hide(model, rule.check, rule.cluster, rule.subject):
        return ""
    if rule not in applicable:
        return f"the cluster {rule.cluster} of this report does not have the uid {rule.uid}"
    if not any(result.verdict in {Verdict.PASSED, Verdict.FAILED} for result in results):
        return "its check has no verdict on that cluster"

    foreign = rule.cluster in foreign_clusters(model)
    for result in results:
        for offender in of_result(result, foreign=foreign):
            if not rule.fits(offender, foreign=foreign):
                continue
            if not rule.has_versions_of(offender):
                return f"{offender.subject} fails for other versions: {chart_versions.of(offender)}"
            return f"{offender.subject} fails for another cause: {offender.cause}"

    return _why_subject_did_not_fail(rule, Coverage(results))


def _why_subject_did_not_fail(rule: Rule, coverage: Coverage) -> str:
    patterns = finding_texts.names(stable(rule.subject))

    def is_subject(name: str) -> bool:
        return any(matches(pattern, name) for pattern in patterns)

    if not coverage.in_scope(rule.subject):
        namespaces = ",".join(coverage.namespaces)
        return f"its subject was not checked: the run was limited to --namespace {namespaces}"
    if any(is_subject(name) for name in coverage.unjudged):
        return "its subject was not checked: the check skipped it, or was inconclusive for it"

    for name, reason in coverage.exempt.items():
        # The subject of the exception can be a container of the workload that is exempt.
        if rule.subject.startswith(f"{name} ") or is_subject(name):
            return f"the check does not apply to its subject ({reason}): remove the exception"

    if not coverage.complete:
        return "its subject may not have been checked: the record does not have all subjects of its check"

    return "the check has no such finding: remove the exception"
