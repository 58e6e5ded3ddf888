"""What the checks that were not evaluated would need: write access, a second cluster, a restore plan."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.reason_code import ReasonCode
from pytest_k8sha.core.text import plural
from pytest_k8sha.results.shared_values import shared

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel, Result

_NEEDS = {
    ReasonCode.NEEDS_WRITE_ACCESS: "write access",
    ReasonCode.NEEDS_DISRUPTION: "permission to inject faults",
    ReasonCode.NEEDS_CLUSTERS: "more clusters",
    ReasonCode.NEEDS_RESTORE_PLAN: "a restore plan",
    ReasonCode.NEEDS_REAL_CLUSTER: "the real cluster",
    ReasonCode.NOT_REQUESTED: "a what-if option",
    ReasonCode.REQUIREMENT_UNKNOWN: "more read access",
}
_WRITING_IMPACTS = frozenset({"rehearse", "exercise", "disrupt"})


def summary(model: ReportModel, limit: int = len(_NEEDS)) -> str:
    """Returns a text such as ``148 checks need write access, 34 a second cluster (and 9 more)``.

    It names the ``limit`` most frequent needs, and counts the other checks that were not evaluated. It is empty if
    there are none.
    """
    counts = _count_by_code(model)
    needs = [(code, count) for code, count in counts.most_common() if code in _NEEDS][:limit]
    others = counts.total() - sum(count for _, count in needs)
    if not needs:
        return plural(others, "check") if others else ""

    phrases: list[str] = []
    for code, count in needs:
        subject = f"{count:,}" if phrases else plural(count, "check needs", "checks need")
        phrases.append(f"{subject} {_need(code, model)}")

    rest = f" (and {others:,} more)" if others else ""
    return ", ".join(phrases) + rest


@shared
def _count_by_code(model: ReportModel) -> Counter[ReasonCode]:
    read_only_runs = {run.id for run in model.runs if "--k8sha-impact=observe" in run.argv}
    counts: Counter[ReasonCode] = Counter()
    for result in model.with_verdict(Verdict.NOT_EVALUATED):
        counts[_code(result, is_read_only=result.run in read_only_runs)] += 1
    return counts


def _code(result: Result, *, is_read_only: bool) -> ReasonCode:
    """Returns the reason code of a result. Without a specific one, only the impact tells a need."""
    code = result.reason_code or ReasonCode.OTHER
    if code is ReasonCode.OTHER and is_read_only and result.impact in _WRITING_IMPACTS:
        return ReasonCode.NEEDS_WRITE_ACCESS
    return code


def _need(code: ReasonCode, model: ReportModel) -> str:
    clusters = sum(bool(cluster.name) for cluster in model.clusters)
    if code is ReasonCode.NEEDS_CLUSTERS and clusters == 1:
        return "a second cluster"
    return _NEEDS[code]
