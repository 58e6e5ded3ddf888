"""Tells an overdue Lease from a wrong clock, if the API server does not report its time."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.experiments.probes.cluster_health import control_plane

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.finding import Finding

_UNCONFIRMED = (
    "a Lease is overdue by this machine's clock, but so are the others: either the clocks differ, or the cluster "
    "accepts no writes"
)


def confirmed(
    cluster: ConnectedCluster, judge_at: Callable[[float], Iterable[Finding]], now: float
) -> list[Finding]:
    """Returns the findings at the time ``now``. A failure that only this machine's clock shows is inconclusive."""
    findings = list(judge_at(now))
    if not any(finding.is_failed for finding in findings) or control_plane.reported_time(cluster):
        return findings

    latest = _latest_renewal(cluster) or now
    certain = {(f.subject, f.code) for f in judge_at(latest) if f.is_failed}

    results = []
    for finding in findings:
        if finding.is_failed and (finding.subject, finding.code) not in certain:
            finding = finding.as_inconclusive(_UNCONFIRMED)
        results.append(finding)
    return results


def _latest_renewal(cluster: ConnectedCluster) -> float:
    """Returns a time that the cluster's own clocks have reached; 0 if there is none."""
    leases = []
    for namespace in ("kube-system", "kube-node-lease"):
        with suppress(ApiError):
            leases += cluster.resource("coordination.k8s.io/v1", "Lease").list(namespace)

    renewals = (seconds_or_zero(value_at(lease, "spec.renewTime")) for lease in leases)
    return max(renewals, default=0.0)
