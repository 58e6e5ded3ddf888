"""Quotas that keep a workload from its pods."""

from __future__ import annotations

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.core.wait import eventually

FULL = "full"


def fill(cluster: Cluster, space: str) -> None:
    """No second pod may be made in the namespace from now on. The quota is called `FULL`; until it is counted, it
    refuses nothing for certain."""
    quotas = cluster.resource("v1", "ResourceQuota")
    quotas.create({"metadata": {"name": FULL}, "spec": {"hard": {"pods": "1"}}}, space)
    eventually(
        lambda: (quotas.get(FULL, space).get("status") or {}).get("used"),
        what="the quota is counted",
        timeout=60,
    )
