"""Makes the exceptions for all that is open in a report, and says what no exception can accept.

Each exception names its objects or subjects, so that the same cause on another object is still reported.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.core.verdicts.judge import CONTROL
from pytest_k8sha.results import chart_versions, copies, threshold
from pytest_k8sha.results.exceptions.rules import (
    Rule,
    rule_for,
    rule_for_problems,
    rule_for_subjects,
)
from pytest_k8sha.results.findings import all_inconclusive_subjects, index
from pytest_k8sha.results.not_checked import missing_rights
from pytest_k8sha.results.not_checked.missing_rights import missing_right, open_question
from pytest_k8sha.results.problems import Problem, object_problems
from pytest_k8sha.results.problems.combining import combine_problems

if TYPE_CHECKING:
    from pytest_k8sha.results.findings import Offender
    from pytest_k8sha.results.model import ReportModel, Result


@dataclass(frozen=True)
class Unacceptable:
    """A result that still counts for the exit code. ``check`` is empty for a defect of the whole run."""

    check: str
    cluster: str
    reason: str
    remedy: str


def rules(model: ReportModel, **terms: Any) -> list[Rule]:
    """Returns one exception for each cause and cluster, and one for each check with inconclusive subjects.

    ``model`` has the existing exceptions applied. ``terms`` are the date, the reason and the owner.
    """
    candidates = [*open_problems(model), *open_problems(_without_rehearsals(model))]
    candidates = [problem for problem in candidates if not chart_versions.of(problem.findings[0])]
    problem_ids = {problem.id for problem in candidates if not problem.suggestion}
    by_cause = grouped(
        ((problem.cause, problem.cluster, problem.id not in problem_ids), problem)
        for problem in candidates
    )

    result = []
    for (_, _, is_suggestion), group in by_cause.items():
        objects = sorted({problem.object for problem in group})
        result.append(
            rule_for_problems(group, objects=objects, only_suggestions=is_suggestion, **terms)
        )

    subjects = [subject for subject in open_subjects(model) if not chart_versions.of(subject)]
    by_check = grouped(((o.check, o.cluster), o) for o in subjects)
    result += [rule_for_subjects(group, model, **terms) for group in by_check.values()]
    return result + _for_charts(model, terms)


def _for_charts(model: ReportModel, terms: dict[str, Any]) -> list[Rule]:
    """Returns an exception for each open finding of a chart, which names its object, cause code and versions."""
    findings = [finding for problem in open_problems(model) for finding in problem.findings]
    distinct = index([*findings, *open_subjects(model)]).values()
    return [
        rule_for(finding, model, **terms)
        for finding in distinct
        if chart_versions.of(finding) and not finding.accepted
    ]


def _without_rehearsals(model: ReportModel) -> ReportModel:
    """Returns the report as a run without a copy would have it, such as a night without ``--whatif``.

    That run can list a finding under another cause, or as a suggestion, and the exceptions must cover it too.
    """
    results = [r for r in model.results if not r.check.startswith(copies.REHEARSALS)]
    return replace(model, results=results)


def open_problems(model: ReportModel) -> list[Problem]:
    """Returns the problems and suggestions that are not accepted and can be."""
    drills = {result.name for result in model.failed_drills}
    result = []
    for problem in object_problems(model):
        # A filtered report also has the problems of the whole cluster.
        if not model.selection.includes(problem.namespace, problem.team):
            continue

        findings = [f for f in problem.findings if f.subject and f.check not in drills]
        if not all(finding.accepted for finding in findings):
            result.append(replace(problem, findings=tuple(findings)))
    return result


def open_subjects(model: ReportModel) -> list[Offender]:
    """Returns the inconclusive subjects that are not accepted and can be."""
    return [
        subject
        for subject in all_inconclusive_subjects(model)
        if subject.subject
        and not subject.accepted
        and model.selection.includes(subject.namespace, subject.team)
    ]


def open_counts(model: ReportModel) -> str:
    """Counts what ``--all`` accepts, such as ``3 problems, 1 suggestion, 0 inconclusive subjects``."""
    problems = combine_problems(open_problems(model), model)
    suggestions = sum(problem.suggestion for problem in problems)
    subjects = {subject.id for subject in open_subjects(model)}
    counts = [
        plural(len(problems) - suggestions, "problem"),
        plural(suggestions, "suggestion"),
        plural(len(subjects), "inconclusive subject"),
    ]
    return ", ".join(counts)


def unacceptable(model: ReportModel) -> Iterator[Unacceptable]:
    """Yields what still fails a run or a first night after the exceptions of `rules` were applied."""
    for defect in threshold.unproved(model):
        yield Unacceptable("", "", defect, "run the checks again")

    for drill in model.failed_drills:
        yield Unacceptable(
            drill.name, drill.cluster, "the drill failed", "repeat it until it passes"
        )

    for result in model.results:
        has_failed = result.verdict is Verdict.FAILED and not result.accepted
        if has_failed or threshold.is_open(result):
            yield Unacceptable(result.name, result.cluster, *_explanation(result, model))


def _explanation(result: Result, model: ReportModel) -> tuple[str, str]:
    """Returns why a result still counts, and what to do about it."""
    skip = "resolve that, or leave the check out with --skip"
    permission = missing_right(result)
    if permission:
        return (
            f"a permission is missing: {permission}",
            f"grant it ({missing_rights.remedy(permission)})",
        )

    if result.partly_kept:
        count = f"{result.failed_subjects:,}"
        return f"the record has only some of its {count} findings", "fix some of them first"

    if result.verdict is Verdict.FAILED and not result.with_verdict(Verdict.FAILED):
        return "the test failed without naming an object", "mark it with pytest.mark.xfail"

    inconclusive = result.with_verdict(Verdict.INCONCLUSIVE)
    controls = [finding for finding in inconclusive if finding.subject == CONTROL]
    if controls:
        return f"the check could not show that it works here: {controls[0].seen}", skip

    is_filtered_out = any(
        not finding.accepted and not model.selection.includes(finding.namespace, finding.team)
        for finding in (*result.with_verdict(Verdict.FAILED), *inconclusive)
    )
    if is_filtered_out:
        return "it has findings about the whole cluster", "leave out --team and --namespace"

    return f"the check did not finish: {open_question(result)}", skip
