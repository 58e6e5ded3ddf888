"""The checks that reached a verdict and skipped some of their subjects."""

from __future__ import annotations

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import one_line, plural, shorten
from pytest_k8sha.core.verdicts.judge import passed_reason, skipped_subjects
from pytest_k8sha.results.model import ReportModel, Result, severity_rank

WIDTH = 240


def results(model: ReportModel) -> list[Result]:
    """Returns the results with skipped subjects by severity. Passed ones come first, since a pass looks complete."""
    partial = [result for result in model.results if result.subjects.get(Verdict.NOT_EVALUATED)]
    return sorted(
        partial,
        key=lambda result: (result.verdict is not Verdict.PASSED, -severity_rank(result.severity)),
    )


def lines(model: ReportModel, limit: int) -> list[str]:
    """Returns the lines for the printed summary, which lists a check that skipped every subject as not evaluated."""
    partial = [result for result in results(model) if result.verdict is not Verdict.NOT_EVALUATED]
    text = [_line(result) for result in partial[:limit]]
    rest = partial[limit:]
    if rest:
        names = ", ".join(dict.fromkeys(result.name for result in rest))
        text.append(
            _cut(f"and {plural(len(rest), 'more result')}, which the report lists: {names}")
        )
    return text


def _line(result: Result) -> str:
    if result.verdict is Verdict.PASSED:
        outcome = passed_reason(result.findings, result.subjects)
    else:
        count = result.subjects[Verdict.NOT_EVALUATED]
        outcome = f"{result.verdict}; {count} skipped: {skipped_subjects(result.findings)}"
    return _cut(f"{result.name}{f' on {result.cluster}' if result.cluster else ''} {outcome}")


def _cut(text: str) -> str:
    return shorten(one_line(text), WIDTH)
