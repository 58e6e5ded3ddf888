"""The settings of a CloudNativePG Cluster that decide how long a failover takes, and what it can lose."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.extension import K8shaError

if TYPE_CHECKING:
    from pytest_k8sha.experiments.databases.pod_database import PodDatabase
    from pytest_k8sha.extension import Object, Replication

DEFAULT_LEASE = 15
"""Seconds for which a replica waits for the Lease of a primary that has not released it."""

STATUS_TIMEOUT = 30
"""Seconds for which the operator waits for the status of an instance, before it starts a failover."""

OUTAGE_REMEDY = (
    "run three instances, and shorten spec.failoverDelay and spec.probes.readiness; the operator does not replace a "
    "primary whose pod is ready, so alert on a synchronous primary that reaches no replica, and switch over with "
    "`kubectl cnpg promote`"
)

SYNCHRONOUS = (
    "set spec.instances to at least 3, and when all are ready, "
    "spec.postgresql.synchronous to {method: any, number: 1}"
)


def explain(database: PodDatabase, replication: Replication) -> Replication:
    """Adds the settings of the database's Cluster. Returns ``replication`` unchanged if that cannot be read."""
    try:
        cluster = database.cluster.resource("postgresql.cnpg.io/v1", "Cluster").get(
            database.name, database.namespace
        )
    except K8shaError:
        return replication
    return with_settings(replication, cluster["spec"])


def with_settings(replication: Replication, spec: Object) -> Replication:
    """Adds what the spec of a Cluster says about the time to detect a failure, and the remedies that fit it.

    A primary is replaced after it has failed a probe, the failover delay has passed, and its Lease
    has expired.
    """
    probes = spec.get("probes") or {}
    synchronous = (spec.get("postgresql") or {}).get("synchronous") or {}
    liveness = probes.get("liveness") or {}
    delay = spec.get("failoverDelay", 0)
    settings = [f"failoverDelay = {delay}"]
    remedies = [replication.loss_remedy]
    if synchronous.get("dataDurability") == "preferred":
        settings.append("dataDurability = preferred")
        remedies.append(
            "with at least 3 instances, set spec.postgresql.synchronous.dataDurability to required"
        )
    elif not synchronous and not spec.get("minSyncReplicas"):
        remedies.append(SYNCHRONOUS)

    if (liveness.get("isolationCheck") or {}).get("enabled") is False:
        settings.append("isolationCheck.enabled = false")
        remedies.append("set spec.probes.liveness.isolationCheck.enabled to true")

    readiness = probes.get("readiness") or {}
    liveness_timeout = spec.get("livenessProbeTimeout", 30)
    lease = (spec.get("primaryLease") or {}).get("leaseDurationSeconds", DEFAULT_LEASE)
    failure = max(STATUS_TIMEOUT, _duration(readiness, 30), _duration(liveness, liveness_timeout))
    return replace(
        replication,
        setting=f"{replication.setting}; CloudNativePG: {', '.join(settings)}",
        failover=True,
        detection=failure + delay + lease,
        outage_remedy=OUTAGE_REMEDY,
        loss_remedy="; ".join(filter(None, remedies)),
    )


def _duration(probe: Object, default: float) -> float:
    """Returns the seconds until a probe counts as failed. ``default`` applies to a probe without settings."""
    period = probe.get("periodSeconds", 10)
    if "failureThreshold" in probe:
        return float(period * probe["failureThreshold"])
    return float(max(default, 3 * period))
