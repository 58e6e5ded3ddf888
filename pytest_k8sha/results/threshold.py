"""Which results make a run fail: the levels of ``k8sha run --fail-on``."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Severity, Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.results.model import ReportModel, Result, severity_rank
from pytest_k8sha.results.not_checked.open_results import has_failed_control
from pytest_k8sha.results.not_checked.open_results import is_open as is_open
from pytest_k8sha.results.problems import Problem, problems
from pytest_k8sha.results.tracking.unread import Unread

if TYPE_CHECKING:
    from pytest_k8sha.results.exceptions import Exceptions


def reasons(
    model: ReportModel,
    level: str,
    earlier: ReportModel | None = None,
    exceptions: Exceptions | None = None,
) -> list[str]:
    """Returns the reasons why a run fails, or an empty list. Accepted findings never count.

    The level ``any`` is every failed or inconclusive result. ``critical`` and ``high`` are those of at least that
    severity, and those of tests without one. ``new`` is what the earlier record does not have. ``problems`` leaves out
    suggestions, and the inconclusive subjects of a check that ran to its end.

    An incomplete run, or one that proves nothing, fails at every level.
    """
    incomplete = unproved(model)
    if level == "new":
        return incomplete + _new(model, earlier, exceptions)

    if level == "problems":
        return incomplete + _counts(
            (len(open_problems(model)), "problem"),
            (len(_incomplete(model)), "incomplete result"),
        )

    count = Counter(result.verdict for result in failing(model, level))
    return incomplete + _counts(
        (count[Verdict.FAILED], "failed result"),
        (count[Verdict.INCONCLUSIVE], "inconclusive result"),
    )


def failing(model: ReportModel, level: str) -> list[Result]:
    """Returns the failed and then the inconclusive results that count at a level other than ``new``."""
    if level == "problems":
        unique = {id(result): result for result in (*_with_problems(model), *_incomplete(model))}
        return list(unique.values())

    minimum = 0 if level == "any" else Severity[level.upper()]
    results = [result for result in model.with_verdict(Verdict.FAILED) if not result.accepted]
    results += filter(is_open, model.with_verdict(Verdict.INCONCLUSIVE))
    return [result for result in results if _reaches(result, minimum)]


def _reaches(result: Result, minimum: int) -> bool:
    """Whether a result counts at a severity. An ordinary test always does, even a fault search."""
    if not result.check or not result.severity:
        return True
    return severity_rank(result.severity) >= minimum


def open_problems(model: ReportModel) -> list[Problem]:
    """Returns the problems that are neither suggestions nor accepted."""
    return [p for p in problems(model) if not p.suggestion and not p.accepted]


def _with_problems(model: ReportModel) -> list[Result]:
    """Returns the failed results that have a finding in an open problem."""
    checks: set[tuple[str, str]] = set()
    for problem in open_problems(model):
        checks.update((f.check, f.cluster) for f in problem.findings if not f.accepted)

    failed = model.with_verdict(Verdict.FAILED)
    return [result for result in failed if (result.name, result.cluster) in checks]


def _incomplete(model: ReportModel) -> list[Result]:
    """Returns the results that may lack a problem: an error ended the check, its positive control failed, a list
    that it needs timed out, or the record omits findings."""
    incomplete = []
    for result in model.with_verdict(Verdict.FAILED):
        if not result.ran_to_end or result.partly_kept or _lacks_evidence(result):
            incomplete.append(result)

    for result in model.with_verdict(Verdict.INCONCLUSIVE):
        if not result.ran_to_end or _lacks_evidence(result):
            incomplete.append(result)
    return incomplete


def _lacks_evidence(result: Result) -> bool:
    return has_failed_control(result) or (is_open(result) and Unread(result).has_error())


def unproved(model: ReportModel) -> list[str]:
    """Returns the reasons why the run is incomplete or cannot be trusted."""
    passed_in_part = any(
        r.inconclusive_accepted and r.subjects.get(Verdict.PASSED) for r in model.results
    )
    defects = {
        "the record was changed": not model.verified,
        "the run did not finish": model.crashed or model.interrupted,
        "nothing was checked": not (model.totals.judged or passed_in_part),
        "tests failed that are not in the record": any(
            run.other_failures != 0 for run in model.runs
        ),
    }
    defects |= {f"cluster {cluster.name} could not be used": True for cluster in model.missing}
    return [defect for defect, holds in defects.items() if holds]


def _new(
    model: ReportModel, earlier: ReportModel | None, exceptions: Exceptions | None
) -> list[str]:
    """Describes what is new since the earlier record. A modified earlier record is ignored."""
    from pytest_k8sha.results.ownership.teams import comparable
    from pytest_k8sha.results.tracking.compare import changes_since, replaced_clusters
    from pytest_k8sha.results.tracking.tracker import Changes, Known

    if earlier is not None and earlier.verified:
        before = comparable(earlier, model)
        changes = changes_since(model, before)
        replaced = replaced_clusters(model, before)
        were_open = {_key(r) for r in before.results if is_open(r) and r.cluster not in replaced}
    else:
        changes = Changes(model, Known())
        were_open = set()

    new_ids = {offender.id for offender in changes.new}
    expired = {offender.id for offender, _ in exceptions.expired} if exceptions else set()
    newly_open = sum(is_open(r) and _key(r) not in were_open for r in model.results)
    grown = len(changes.grown)
    return _counts(
        (len(new_ids - expired), "new finding"),
        (
            len(expired),
            "finding whose exception has expired",
            "findings whose exceptions have expired",
        ),
        (
            newly_open,
            "result that was not inconclusive before",
            "results that were not inconclusive before",
        ),
        (grown, "check with more findings than before", "checks with more findings than before"),
    )


def _key(result: Result) -> tuple[str, str, str]:
    return result.name, result.cluster, result.current_nodeid


def _counts(*items: tuple[int, str] | tuple[int, str, str]) -> list[str]:
    """Formats each count that is not zero, with its singular and its optional plural."""
    return [plural(*item) for item in items if item[0]]
