"""Verifies a restore of manifests: each object is as in the backup, and the applications are back."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.experiments.backups.isolation import startup_delay
from pytest_k8sha.experiments.backups.manifests import backup as backups
from pytest_k8sha.experiments.backups.manifests import completeness, tokens
from pytest_k8sha.experiments.backups.outcome.waiting import await_outcome

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.backups.manifests.restore import Restored


def verify(
    backup: backups.Backup, cluster: ConnectedCluster, restored: Restored, *, simulate: bool = True
) -> tuple[completeness.Completeness, list[Finding]]:
    """Returns the comparison of the objects, and the findings of `await_outcome`."""
    adapted = restored.adapted
    live, unlisted = backups.inventory(cluster)
    live = {key: startup_delay.removed(obj) for key, obj in live.items()}
    comparison = completeness.compare(backup.objects | adapted.objects, live, unlisted)
    # The content of a token Secret is not compared, but its absence must not go unnoticed.
    for key in {*restored.refused, *restored.unanswered} - live.keys():
        if tokens.is_requested(adapted.objects[key]):
            comparison.classes[key] = (completeness.Class.MISSING, "not found")

    comparison.doubt(restored.unanswered)
    for key, reason in adapted.skipped.items():
        comparison.classes[key] = (completeness.Class.SKIPPED, reason)

    # The comparison reports the objects that are missing.
    present = {key: obj for key, obj in adapted.objects.items() if key in live}
    omitted = {*backup.operator_objects, *adapted.left_out} - live.keys()
    findings = await_outcome(cluster, present, omitted=omitted, simulate=simulate)
    for key, reason in sorted(adapted.left_out.items()):
        findings.append(Finding.skipped(key, f"it was not restored: {reason}"))

    if restored.isolation:
        findings = [restored.isolation.with_advice(finding) for finding in findings]
        findings.append(restored.isolation.finding())
    return comparison, findings
