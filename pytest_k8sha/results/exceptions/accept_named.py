"""Makes the exceptions for the findings, problems and causes that the user names."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.results import chart_versions
from pytest_k8sha.results.exceptions.rules import Rule, rule_for, rule_for_problems
from pytest_k8sha.results.findings import (
    Offender,
    all_inconclusive_subjects,
    identify,
    index,
    offenders,
)
from pytest_k8sha.results.problems import Problem, problems
from pytest_k8sha.results.problems.problem_lookup import matching, unknown

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel

LISTED = 200
"""The most finding ids that an error message lists."""


def rules(
    references: Iterable[str], model: ReportModel, terms: dict[str, Any], *, all_namespaces: bool
) -> list[Rule]:
    """Returns the exceptions, whose date, reason and owner are the ``terms``. Raises `UsageError`."""
    result = []
    for reference in dict.fromkeys(references):
        offender = _finding(reference, model)
        if offender:
            result.append(rule_for(offender, model, **terms))
        else:
            result += _for_problems(reference, model, terms, all_namespaces=all_namespaces)
    return result


def _finding(reference: str, model: ReportModel) -> Offender | None:
    """Returns the finding with this id, or the only finding of this check. Raises `UsageError`."""
    found = index(
        o
        for o in offenders(model)
        # The last one is the id that the finding would have without a cause code.
        if reference in {o.id, o.check, identify(o.check, o.cluster, o.name, o.cause)}
    )
    found = found or {
        o.id: o for o in all_inconclusive_subjects(model) if reference in {o.id, o.check}
    }
    if len(found) > 1:
        ids = " ".join(list(found)[:LISTED])
        raise UsageError(
            f"the check has {len(found)} findings",
            value=reference,
            remedy=f"name them by id: {ids}",
        )

    _require_subjects(reference, found.values())
    return next(iter(found.values()), None)


def _require_subjects(reference: str, findings: Iterable[Offender]) -> None:
    """Raises `UsageError` for a failure without a subject, which no exception can accept."""
    if not all(offender.subject for offender in findings):
        raise UsageError(
            "this failure has no subject, and the rest of the test did not run",
            value=reference,
            remedy="mark the test with pytest.mark.xfail",
        )


def _for_problems(
    reference: str, model: ReportModel, terms: dict[str, Any], *, all_namespaces: bool
) -> list[Rule]:
    """Returns the exceptions for a problem or cause. Existing ones are renewed only if everything is accepted already,
    so that they keep their reasons."""
    everything = problems(model)
    selection = model.selection
    groups: dict[tuple[str, ...], list[Problem]] = {}
    for problem in _by_object(matching(reference, everything), model):
        is_cause = reference.lower() == problem.cause
        if is_cause and not selection.includes(problem.namespace, problem.team):
            continue  # a filtered report also has the problems of the whole cluster

        _require_subjects(reference, problem.findings)
        if is_cause and all_namespaces:
            scope = ("namespace", "*")
        elif is_cause and problem.namespace and not selection.teams:  # teams can share a namespace
            scope = ("namespace", problem.namespace)
        else:
            scope = ("object", problem.object)
        groups.setdefault((problem.cause, problem.cluster, *scope), []).append(problem)

    if not groups:
        where = f" in {selection}" if selection else ""
        kind = f"the record has no such finding or problem{where}"
        raise unknown(reference, everything, kind=kind)

    open_groups = {}
    for key, group in groups.items():
        if not all(problem.accepted for problem in group):
            open_groups[key] = group

    rules = []
    for (_, _, field, value), group in (open_groups or groups).items():
        # An exception for the caller would replace the one for another of its calls.
        is_call = field == "object" and group[0].call
        # One for the cause would cover every later break of the chart.
        is_chart = chart_versions.of(group[0].findings[0])
        if is_call or is_chart:
            for problem in group:
                rules += [rule_for(finding, model, **terms) for finding in problem.findings]
        else:
            rules.append(rule_for_problems(group, **{field: value}, **terms))
    return rules


def _by_object(problems: Iterable[Problem], model: ReportModel) -> Iterator[Problem]:
    """Replaces each combined problem with its parts, so that an object that is affected later is not accepted."""
    for problem in problems:
        if not problem.parts:
            yield problem
        for part in problem.parts:
            if model.selection.includes(part.namespace, part.team):
                yield part
