"""Checks the versions of the API servers and kubelets of a fleet."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover.fleet import (
    FLEET_CONTROLS,
    readable_clusters,
    require_two_clusters,
)
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.kubernetes.versions import minor_of
from pytest_k8sha.models.fleet.cluster_status import NODES

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.fleet.overview import Overview


@check(
    "FLT-VER-001",
    "The API servers are at most one minor version apart",
    severity="high",
    impact="observe",
    why="A manifest that is written for one version may be refused by another when it is needed.",
    remedy="Upgrade the clusters together, and remove --emulated-version once an upgrade is complete.",
    controls=FLEET_CONTROLS,
    clusters=2,
    causes=[Cause("version-skew")],
)
def check_versions(fleet_overview: Overview, judge: Judge) -> None:
    """If a server emulates a version, that version counts."""
    statuses = []
    for status in readable_clusters(judge, fleet_overview, "version and latency"):
        if status.served_minor:
            statuses.append(status)
        else:
            reason = f"its version cannot be read: {status.served_version!r}"
            judge.inconclusive(status.subject, reason)

    require_two_clusters(statuses)
    newest = max(statuses, key=lambda s: s.served_minor)
    for status in statuses:
        summary = f"serves {status.served_version}, and {newest.name} {newest.served_version}"
        judge.that(
            newest.served_minor - status.served_minor <= 1,
            status.subject,
            seen=summary,
            code="api-server-version-skew",
        )


@check(
    "FLT-VER-002",
    "Every kubelet is within the supported version skew of its API server",
    severity="high",
    impact="observe",
    why="Outside of the supported skew it is untested whether pods start.",
    remedy="Drain and upgrade the nodes that are named, one at a time.",
    controls=FLEET_CONTROLS,
    causes=[Cause("version-skew")],
)
def check_kubelets(fleet_overview: Overview, judge: Judge) -> None:
    """The check fails when a kubelet is newer than its API server, or more than three minor versions
    older.
    """
    for status in readable_clusters(
        judge,
        fleet_overview,
        "version and latency",
        NODES,
        has_problem=lambda s: s.unsupported_kubelets,
    ):
        summary = ", ".join(
            f"{number} kubelets of {kubelet}"
            for kubelet, number in status.unsupported_kubelets.items()
        )
        versions_known = (
            minor_of(status.version) and status.kubelets and all(map(minor_of, status.kubelets))
        )
        if not versions_known and not status.unsupported_kubelets:
            judge.inconclusive(status.subject, "the API server, or a kubelet, reports no version")
            continue

        observation = f"API server {status.version}: {summary or 'every kubelet is within the supported skew'}"
        judge.that(
            not status.unsupported_kubelets,
            status.subject,
            seen=observation,
            code="kubelet-version-skew",
        )
