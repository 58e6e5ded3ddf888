"""The words for what has changed since an earlier run. The terminal, the page and the printed summary share them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.text import plural
from pytest_k8sha.results.labels import listed

if TYPE_CHECKING:
    from pytest_k8sha.results.tracking.compare import Comparison


def counts(comparison: Comparison) -> str:
    """Returns a text such as ``2 findings new, 1 resolved, 1 verdict worse``."""
    new = plural(len(comparison.findings_new), "finding")
    parts = [f"{new} new", f"{len(comparison.findings_gone):,} resolved"]
    if comparison.worse:
        parts.append(f"{plural(len(comparison.worse), 'verdict')} worse")
    if comparison.figures_worse:
        parts.append(f"{plural(len(comparison.figures_worse), 'measurement')} worse")
    return ", ".join(parts)


def totals(comparison: Comparison) -> list[str]:
    """Counts the verdicts, the measurements and the findings, with those that have not changed."""
    worse = plural(len(comparison.worse), "verdict")
    verdicts = f"{worse} worse, {len(comparison.better)} better, {len(comparison.gone)} gone"
    verdicts += f", {comparison.same} as before"

    moved = plural(len(comparison.figures_worse), "measurement")
    measurements = f"{moved} of {comparison.compared} worse beyond the error bars"
    measurements += f", {len(comparison.figures_better)} better"

    dates = [finding.since[:10] for finding in comparison.findings_known]
    findings = (
        f"findings: {len(comparison.findings_new)} new, {len(comparison.findings_gone)} resolved"
    )
    findings += f", {len(dates)} open"
    if dates:
        findings += f", the oldest since {min(dates)}"
    return [verdicts, measurements, findings]


def doubts(comparison: Comparison) -> list[str]:
    """Returns why the comparison may mislead."""
    reasons = []
    if not comparison.trusted:
        reasons.append(
            "the earlier record was changed or is incomplete, so the comparison is unreliable"
        )
    if comparison.replaced:
        names = listed(comparison.replaced, len(comparison.replaced))
        reasons.append(
            f"not the same cluster as in the earlier run, so all findings count as new: {names}"
        )
    return reasons
