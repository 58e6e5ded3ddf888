"""What has changed since the earlier run, and what the exceptions accept."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.safety.hash_chain import damage_warning
from pytest_k8sha.core.text import plural
from pytest_k8sha.results import changes
from pytest_k8sha.results.terminal.priorities import EXPLANATION, EXTRA, status
from pytest_k8sha.results.terminal.screen import ScreenSection, cut

if TYPE_CHECKING:
    from pytest_k8sha.results.exceptions import Exceptions
    from pytest_k8sha.results.findings import Offender
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.tracking.compare import Moved


def since_earlier(model: ReportModel, earlier: ReportModel | None) -> Iterator[ScreenSection]:
    """Yields the counts of what changed since the earlier run, the doubts about them, and some examples."""
    if earlier is None:
        return

    from pytest_k8sha.results.tracking.compare import compare

    comparison = compare(model, earlier)
    suffix = " (the report lists them)" if comparison.findings_new or comparison.worse else ""
    yield status(f"since the earlier run: {changes.counts(comparison)}", suffix=suffix)

    doubts = changes.doubts(comparison)
    if doubts:
        yield status("; ".join(doubts))

    examples = [*map(_new, comparison.findings_new[:3]), *map(_worse, comparison.figures_worse[:2])]
    for number, example in enumerate(examples):
        priority = EXPLANATION if number == 0 else EXTRA
        yield ScreenSection([(priority, [cut(example, 1)])])


def change_lines(model: ReportModel, earlier: ReportModel) -> list[str]:
    """Returns what `since_earlier` shows, with all counts and a line for each change for the worse."""
    from pytest_k8sha.results.tracking.compare import compare

    comparison = compare(model, earlier)
    lines = ["since the earlier run:", *changes.totals(comparison), *changes.doubts(comparison)]
    for digest in earlier.digests:
        if digest.problems:
            lines.append(damage_warning(digest.path, digest.problems))

    for change in comparison.worse:
        lines.append(
            f"worse: {_on(change.check, change.cluster)}: {change.before}, now {change.now}"
        )
    return [*lines, *map(_new, comparison.findings_new), *map(_worse, comparison.figures_worse)]


def _on(check: str, cluster: str) -> str:
    return f"{check} on {cluster}" if cluster else check


def _new(finding: Offender) -> str:
    return f"new: {_on(finding.check, finding.cluster)}: {finding.subject}: {finding.seen}"


def _worse(moved: Moved) -> str:
    return f"worse: {moved.name} of {moved.subject}: {moved.was}, now {moved.is_now}"


def accepted(exceptions: Exceptions | None) -> Iterator[ScreenSection]:
    """Yields the count of accepted problems, and the first expired and unused exceptions."""
    if exceptions:
        first, *rest = accepted_lines(exceptions, 2)
        yield status(first)
        yield from (ScreenSection([(EXTRA, [cut(line, 2)])]) for line in rest)


def accepted_lines(exceptions: Exceptions, n: int | None = None) -> list[str]:
    """Counts the accepted problems, and lists the first ``n`` expired and unused exceptions."""
    expired: dict[str, None] = {}  # an ordered set: one exception can cover several findings
    for _, rule in exceptions.expired:
        owner = f" ({rule.owner})" if rule.owner else ""
        expired[f"expired on {rule.until}{owner}: {rule.label}"] = None

    problem_count = exceptions.problems - exceptions.suggestions
    kinds = []
    if problem_count or not exceptions.suggestions:
        kinds.append(plural(problem_count, "problem"))
    if exceptions.suggestions:
        kinds.append(plural(exceptions.suggestions, "suggestion"))

    counts = [f"{' and '.join(kinds)} accepted"]
    for count, state in ((len(expired), "expired"), (len(exceptions.unused), "unused")):
        if count:
            counts.append(f"{plural(count, 'exception')} {state}")

    unused = [f"unused: {rule.label}: {why}" for rule, why in exceptions.unused[:n]]
    return [f"{exceptions.path}: {', '.join(counts)}", *list(expired)[:n], *unused]
