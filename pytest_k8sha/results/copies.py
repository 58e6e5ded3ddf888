"""Tells results on a copy of a cluster from those on the cluster itself."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.catalogue.check_index import check_with, prefixes_of
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.results.labels import listed
from pytest_k8sha.results.terminal import releases

if TYPE_CHECKING:
    from pytest_k8sha.results.model import ReportModel, Result

REHEARSALS = ("AVL-WIF-", "AVL-CHG-")
"""The checks that create their own copy of any cluster."""
_SCENARIOS = {
    Tag.ZONE_REHEARSAL: "zone failures",
    Tag.NODE_REHEARSAL: "node failures",
    Tag.DRAIN_REHEARSAL: "node drains",
    Tag.SELECTED_REHEARSAL: "the loss or drain of the selected nodes",
    Tag.LOAD_REHEARSAL: "the load after a loss",
    Tag.NEW_POD_REHEARSAL: "new pods",
    Tag.STANDBY_REHEARSAL: "the scale-up of the standby",
    "AVL-CHG-": "the change",
    "AVL-UPG-": "the upgrade",
    "TEN-": "the requests of tenants",
}


def is_twin(facts: Mapping[str, Any]) -> bool:
    """Whether the facts describe a copy of a cluster, which has the provider ``twin``."""
    return facts.get("provider") == "twin"


def notice(model: ReportModel) -> str:
    """Says which results are from a copy, or from releases on simulated nodes. Empty if none is."""
    results = [result for result in model.results if _is_prediction(result)]
    if not results:
        return releases.notice(model)

    parts = []
    copied = [cluster.name for cluster in model.clusters if cluster.on_copy]
    if copied:
        parts.append(f"all checks of {listed(copied)}")

    checks = sorted({result.name for result in results if result.cluster not in copied})
    scenarios = list(dict.fromkeys(map(_scenario, checks)))
    if scenarios:
        parts.append(listed(scenarios))

    simulated = f"Simulated on a copy, not tested on the real cluster: {'; '.join(parts)}."
    return f"{simulated} {releases.notice(model)}".rstrip()


def _scenario(check: str) -> str:
    """Returns what a check simulates, or its id if it is not a rehearsal."""
    for group, scenario in _SCENARIOS.items():
        if check.startswith(prefixes_of(group)):
            return scenario
    return check


def _is_prediction(result: Result) -> bool:
    """Whether a result says something that it learned from a copy."""
    if not result.on_copy or result.verdict is Verdict.NOT_EVALUATED:
        return False
    if result.check == check_with(Tag.RECOVERY_DEPENDENCIES):
        return False
    # If it is inconclusive without a finding, the copy may not have started.
    return bool(result.findings) or result.verdict is not Verdict.INCONCLUSIVE
