"""The outages that the checks of a run measured, longest first."""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING

from pytest_k8sha.results.terminal.priorities import ENTRY, EXPLANATION
from pytest_k8sha.results.terminal.screen import ScreenSection, cut

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel

OUTAGES = 20
"""The most measured outages that are listed."""


def outages_part(model: ReportModel) -> ScreenSection:
    """Returns the measured outages in two lengths: the longest outage, and up to `OUTAGES` of them."""
    lines = outages(model)
    if not lines:
        return ScreenSection([])

    heading, *entries = lines
    versions = []
    for priority, count in ((ENTRY, 1), (EXPLANATION, OUTAGES)):
        rest = entries[count:]
        if len(rest) > 1:  # a single one takes no more room than the line that counts it
            rest = [f"  and {len(rest):,} more in the report"]
        versions.append((priority, [heading, *entries[:count], *rest]))
    return ScreenSection(versions)


def outages(model: ReportModel) -> list[str]:
    """Returns a heading and a line for each measured outage, the longest first. Returns nothing if there is none."""
    lines = []
    for result in model.results:
        cluster = result.cluster if model.has_several_clusters else ""
        for measure in result.measures:
            if not measure.outage:
                continue

            lo = _seconds(measure.lo or 0)
            hi = _seconds(measure.value)
            duration = f"{lo:.1f} to {hi:.1f} s" if hi < inf else f"{lo:.1f} s or more"
            where = " ".join(filter(None, [cluster, result.check, measure.label]))
            lines.append((-hi, "  " + cut(f"{duration}: {where}", 2)))

    if not lines:
        return []
    return ["measured outages, longest first:", *(line for _, line in sorted(lines))]


def _seconds(bound: float | str) -> float:
    """A bound that is not a number counts as infinite."""
    return inf if isinstance(bound, str) else bound
