"""The worst failed checks of a run, for JSON and the section on availability."""

from __future__ import annotations

from dataclasses import dataclass

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.results.labels import first_seen
from pytest_k8sha.results.model import ReportModel, severity_rank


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
