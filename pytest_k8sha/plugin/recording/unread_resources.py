"""Passes the resources that could not be listed from each process of a run to its record."""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.core.model import nonce

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.plugin.session import Session


def save(session: Session, clusters: Iterable[Cluster]) -> None:
    """Stores what this process could not list on each cluster."""
    from pytest_k8sha.clusters.kube.listing.failed_lists import ERROR

    by_cluster = {}
    for cluster in clusters:
        unread = dict(cluster.client.failed_lists)
        # The kinds of these groups are unknown, so none was requested.
        for group_version in cluster.client.discovery.unavailable:
            unread[f"*.{group_version.partition('/')[0]}"] = ERROR
        by_cluster[cluster.name] = unread

    session.save(f"{nonce('unread')}.json", by_cluster)


def collect(session: Session) -> dict[str, dict[str, str]]:
    """Returns what all processes have saved: by cluster, the reason for each resource."""
    by_cluster: dict[str, dict[str, str]] = {}
    for path in sorted(session.folder.path.glob("unread-*.json")):
        for cluster, unread in json.loads(path.read_text()).items():
            by_cluster.setdefault(cluster, {}).update(unread)
    return by_cluster
