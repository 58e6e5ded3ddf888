"""Tells results on a copy of a cluster from those on the cluster itself."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.reports.labels import listed

if TYPE_CHECKING:
    from pytest_k8sha.reports.model import ReportModel

REHEARSALS = ("AVL-WIF-", "AVL-CHG-")
"""The checks that create their own copy of any cluster."""


def is_twin(facts: Mapping[str, Any]) -> bool:
    return facts.get("provider") == "twin"


def notice(model: ReportModel) -> str:
    """Says which results are from a copy. Empty if none is."""
    results = [r for r in model.results if r.on_copy and r.verdict is not Verdict.NOT_EVALUATED]
    # The copy may not have started.
    results = [r for r in results if r.findings or r.verdict is not Verdict.INCONCLUSIVE]
    if not results:
        return ""

    copied = [cluster.name for cluster in model.clusters if cluster.on_copy]
    checks = sorted({result.name for result in results if result.cluster not in copied})
    parts = [f"all checks of {listed(copied)}" if copied else "", listed(checks)]
    return f"Predicted on a copy, not proved on the cluster: {'; '.join(filter(None, parts))}."
