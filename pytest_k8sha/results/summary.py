"""The worst findings of a report, for the terminal summaries of pytest and the command line."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.safety.hash_chain import damage_warning
from pytest_k8sha.core.text import noun_for, plural
from pytest_k8sha.results import copies
from pytest_k8sha.results.labels import first_seen, headline, judged_on, listed, unjudged_critical
from pytest_k8sha.results.model import ClusterView, ReportModel, Result, severity_rank
from pytest_k8sha.results.not_checked import missing_rights, skipped

if TYPE_CHECKING:
    from pytest_k8sha.results.exceptions import Exceptions
    from pytest_k8sha.results.findings import Offender

REASONS = 5
"""The maximum number of reasons for checks that were not evaluated that the terminal shows."""


@dataclass(frozen=True)
class Worst:
    """One failed check on one cluster. ``more`` is the number of further subjects that broke the same rule."""

    severity: str
    check: str
    title: str
    cluster: str
    subject: str
    seen: str
    more: int

    def __str__(self) -> str:
        finding = f"{self.subject}: {self.seen}" if self.subject else self.seen
        rest = f" (and {self.more} more)" if self.more else ""
        parts = [
            self.severity or "unrated",
            self.check,
            self.cluster,
            " ".join(finding.split()) + rest,
        ]
        return "  ".join(part for part in parts if part)


def worst(model: ReportModel, n: int = 10) -> list[Worst]:
    """Returns the ``n`` worst failures, one per check and cluster: by severity, then by the number of subjects."""
    failed = (result for group in model.open_failures for result in group.of(Verdict.FAILED))
    by_check = grouped(
        ((result.name, result.cluster), result) for result in failed if not result.accepted
    )
    rows = []
    for (name, cluster), results in by_check.items():
        count = max(1, sum(result.open_subjects for result in results))
        severity = max((result.severity for result in results), key=severity_rank)
        rows.append(
            Worst(severity, name, results[0].title, cluster, *first_seen(results[0]), count - 1)
        )

    return sorted(
        rows, key=lambda row: (-severity_rank(row.severity), -row.more, row.check, row.cluster)
    )[:n]


def lines(model: ReportModel, n: int = 5, *, earlier: ReportModel | None = None) -> list[str]:
    """Returns the terminal summary: the headline, the totals of each cluster, the ``n`` worst failures, and the changes
    since an ``earlier`` report."""
    text = [headline(model).text + "."]
    # Checks across clusters get a line only if one of them was evaluated.
    clusters = [
        c for c in model.shown_clusters if c.name or c.totals.judged or c.totals.inconclusive
    ]
    for cluster in clusters:
        text.append(f"{cluster.label}: {verdicts(cluster)}")
        if cluster.unjudged:
            text.append(f"  {cluster.problem}")

    notice = copies.notice(model)
    if notice:
        text.append(notice)
    text += left_out(model) + skipped.lines(model) + missing_rights.lines(model)

    shown = worst(model, n)
    text += [str(row) for row in shown]
    rest = len(worst(model, 1_000_000)) - len(shown) if shown else 0
    if rest:
        text.append(f"and {plural(rest, 'further failure')} in the report")
    if earlier:
        text += changes(model, earlier, n)
    if model.teardowns:
        text.append(
            f"{plural(len(model.teardowns), 'item')} could not be removed: see the report, or k8sha recover"
        )
    return text


def verdicts(cluster: ClusterView) -> str:
    """Returns the totals of a cluster, such as ``2 of 6 checked, all passed; 4 not evaluated``."""
    totals = cluster.totals
    rest = [
        (totals.inconclusive, "inconclusive"),
        (totals.not_evaluated, "not evaluated"),
        (cluster.unjudged, "not run"),
    ]
    counts = ", ".join(f"{count:,} {label}" for count, label in rest if count)
    return judged_on(cluster) + (f"; {counts}" if counts else "")


def left_out(model: ReportModel, n: int = REASONS) -> list[str]:
    """Lists why checks were not evaluated, most frequent reason first, and the critical checks without a verdict."""
    groups = by_reason(model.with_verdict(Verdict.NOT_EVALUATED))
    text = ["not evaluated:"] if groups else []
    text += [f"{len(results):>5}  {' '.join(reason.split())}" for reason, results in groups[:n]]
    if groups[n:]:
        rest = sum(len(results) for _, results in groups[n:])
        text.append(
            f"{rest:>5}  for {plural(len(groups) - n, 'further reason')}, which the report lists"
        )

    return [*text, *filter(None, [unjudged_critical(model)])]


def by_reason(results: Iterable[Result]) -> list[tuple[str, list[Result]]]:
    """Groups results by reason, most frequent first. Reasons that differ only in their cluster prefix are merged."""
    groups: dict[tuple[bool, str], list[Result]] = {}
    for result in results:
        reason = result.reason.removeprefix(f"cluster {result.cluster}: ")
        names_cluster = reason != result.reason
        key = names_cluster, reason or "no reason was recorded"
        groups.setdefault(key, []).append(result)

    labelled = []
    for (names_cluster, reason), members in groups.items():
        if names_cluster:
            names = sorted({result.cluster for result in members})
            noun = noun_for(len(names), "cluster")
            reason = f"{noun} {listed(names)}: {reason}"
        labelled.append((reason, members))

    return sorted(labelled, key=lambda item: (-len(item[1]), item[0]))


def changes(model: ReportModel, earlier: ReportModel, n: int = 5) -> list[str]:
    """Lists the changes since an ``earlier`` report, with up to ``n`` lines of each kind."""
    from pytest_k8sha.results.tracking.compare import compare

    comparison = compare(model, earlier)
    verdicts = f"{plural(len(comparison.worse), 'verdict')} worse, {len(comparison.better)} better"
    figures = f"{plural(len(comparison.figures_worse), 'measurement')} worse beyond the error bars"
    text = [f"since the earlier run: {verdicts}, {len(comparison.gone)} gone; {figures}"]
    if not comparison.trusted:
        text.append(
            "the earlier record was changed or is incomplete, so the comparison is unreliable"
        )
        text += [
            damage_warning(digest.path, digest.problems)
            for digest in earlier.digests
            if digest.problems
        ]

    text += [
        f"worse: {_on(c.check, c.cluster)}: {c.before}, now {c.now}" for c in comparison.worse[:n]
    ]
    dates = [offender.since[:10] for offender in comparison.findings_known]
    text.append(
        f"findings: {len(comparison.findings_new)} new, {len(comparison.findings_gone)} resolved, {len(dates)} open"
        + (f", the oldest since {min(dates)}" if dates else "")
    )
    text += [
        f"{name} is not the same cluster as in the earlier run" for name in comparison.replaced
    ]
    text += [f"new: {_finding(offender)}" for offender in comparison.findings_new[:n]]
    text += [
        f"worse: {m.name} of {m.subject}: {m.was}, now {m.is_now}"
        for m in comparison.figures_worse[:n]
    ]
    return text


def accepted(exceptions: Exceptions, n: int = 5) -> list[str]:
    """Counts the accepted problems, and lists the expired and unused exceptions."""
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


def _on(check: str, cluster: str) -> str:
    return f"{check} on {cluster}" if cluster else check


def _finding(offender: Offender) -> str:
    return f"{_on(offender.check, offender.cluster)}: {offender.subject}: {offender.seen}"
