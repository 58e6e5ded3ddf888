"""What there is to say about one problem, as labelled paragraphs. The page and `k8sha explain` lay them out."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.text import plural
from pytest_k8sha.results.dependencies.text import POSSIBLE, depend_on

if TYPE_CHECKING:
    from pytest_k8sha.results.problems.model import Problem


class Paragraph(NamedTuple):
    """``kind`` is text, warning, code or finding. The label of a finding is its check."""

    kind: str
    label: str
    text: str
    note: str = ""


def advice(problem: Problem, remedy: str) -> Iterator[Paragraph]:
    """Yields what a problem affects, and what to do. ``remedy`` is empty if the reader has seen it already."""
    if problem.call:
        yield Paragraph("text", "Caller", problem.object)
    if problem.dependents:
        yield Paragraph("text", "Dependents", depend_on(problem.dependents, limit=10), POSSIBLE)
    if remedy:
        yield Paragraph("text", "Remedy", remedy)
    if problem.no_fix_reason:
        yield Paragraph("text", "No patch", problem.no_fix_reason)
    if problem.replay:
        yield Paragraph("code", "Replay", problem.replay)


def evidence(problem: Problem, limit: int) -> Iterator[Paragraph]:
    """Yields the first ``limit`` findings of a problem, counts the others, and says when it was first seen."""
    for finding in problem.findings[:limit]:
        note = f"Accepted {finding.accepted}" if finding.accepted else ""
        yield Paragraph("finding", finding.check, finding.statement, note)

    rest = problem.findings[limit:]
    if rest:
        checks = ", ".join(dict.fromkeys(finding.check for finding in rest))
        count = plural(len(rest), "further finding")
        yield Paragraph("text", "More", f"{count} of {checks}, which --json lists")

    if problem.omitted:
        count = plural(problem.omitted, "further finding")
        yield Paragraph("text", "Not recorded", f"Its checks had {count}.")

    yield Paragraph("text", "First seen", problem.since[:10] or "not recorded")
