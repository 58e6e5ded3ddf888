"""What has changed since the earlier run, and what the exceptions accept."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.text import plural
from pytest_k8sha.results import summary
from pytest_k8sha.results.labels import listed
from pytest_k8sha.results.overview.priorities import EXPLANATION, EXTRA, status
from pytest_k8sha.results.screen import ScreenSection, cut

if TYPE_CHECKING:
    from pytest_k8sha.results.exceptions import Exceptions
    from pytest_k8sha.results.model import ReportModel


def changes(model: ReportModel, earlier: ReportModel | None) -> Iterator[ScreenSection]:
    """Yields the counts of what changed since the earlier run, the doubts about them, and some examples."""
    if earlier is None:
        return

    from pytest_k8sha.results.tracking.compare import compare

    comparison = compare(model, earlier)
    new = comparison.findings_new
    resolved = comparison.findings_gone
    counts = [f"{plural(len(new), 'finding')} new", f"{len(resolved):,} resolved"]
    if comparison.worse:
        counts.append(f"{plural(len(comparison.worse), 'verdict')} worse")
    if comparison.figures_worse:
        counts.append(f"{plural(len(comparison.figures_worse), 'measurement')} worse")
    suffix = " (the report lists them)" if new or comparison.worse else ""
    yield status(f"since the earlier run: {', '.join(counts)}", suffix=suffix)

    doubts = []
    if not comparison.trusted:
        doubts.append(
            "the earlier record was changed or is incomplete, so the comparison is unreliable"
        )
    if comparison.replaced:
        doubts.append(f"{listed(comparison.replaced)}: not the same cluster as before")
    if doubts:
        yield status("; ".join(doubts))

    examples = [f"new: {f.check}: {f.subject}: {f.seen}" for f in new[:3]]
    for moved in comparison.figures_worse[:2]:
        examples.append(f"worse: {moved.name} of {moved.subject}: {moved.was}, now {moved.is_now}")
    for number, example in enumerate(examples):
        priority = EXPLANATION if number == 0 else EXTRA
        yield ScreenSection([(priority, [cut(example, 1)])])


def accepted(exceptions: Exceptions | None) -> Iterator[ScreenSection]:
    """Yields the count of accepted problems, and the first expired and unused exceptions."""
    if exceptions:
        first, *rest = summary.accepted(exceptions, 2)
        yield status(first)
        yield from (ScreenSection([(EXTRA, [cut(line, 2)])]) for line in rest)
