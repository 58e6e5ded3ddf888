"""Finds the active Chaos Mesh controller, which holds the Lease. Without one, nothing is injected or undone.

A killed controller keeps its Lease, and its successor waits 15 s from its own start for it to expire
(``k8s.io/client-go/tools/leaderelection``). Recovery releases such a Lease instead of waiting.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import ApiError, NotEvaluated
from pytest_k8sha.core.kubernetes.leases import age
from pytest_k8sha.core.kubernetes.pod_status import container_states
from pytest_k8sha.core.kubernetes.timestamps import parse_timestamp
from pytest_k8sha.experiments.faults.chaos_mesh import install
from pytest_k8sha.experiments.probes.cluster_health.control_plane import server_time

if TYPE_CHECKING:
    from datetime import datetime

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.resources import Resource

LEASE = "chaos-mesh"
STALE_AFTER = 6.0
"""Seconds without a renewal after which no controller is active. The leader renews its Lease every two seconds."""


def release_stale_lease(cluster: ConnectedCluster) -> str:
    """Explains why no controller is active. Empty if one is, or if that is unknown. Releases the Lease of a terminated
    controller, as a graceful shutdown would, so that the next one acquires it within seconds.

    Raises `TransportError`, or an `ApiError` other than 403.
    """
    try:
        installation = install.find(cluster)
        lease = (
            _leases(cluster).find(LEASE, installation.namespace) if installation.elects else None
        )
    except NotEvaluated:
        return ""
    except ApiError as error:
        if error.status != 403:
            raise
        return ""

    if lease is None:
        return installation.health
    if not (lease.get("spec") or {}).get("holderIdentity"):
        return (
            installation.health or "no Chaos Mesh controller is the leader: the Lease has no holder"
        )

    seconds = age(lease, server_time(cluster))
    if seconds is None or seconds <= STALE_AFTER:
        return installation.health
    if has_ended(lease, install.controllers(cluster, installation.namespace)):
        version = lease["metadata"]["resourceVersion"]  # conflicts if the Lease has changed since
        body = {"metadata": {"resourceVersion": version}, "spec": {"holderIdentity": None}}
        with ApiError.suppress(403, 404, 409):  # after a refusal, wait for the Lease to expire
            _leases(cluster).patch(LEASE, body, installation.namespace)

    reason = (
        f"no Chaos Mesh controller is the leader: the Lease was last renewed {seconds:.0f} s ago"
    )
    return installation.health or reason


def leading_since(cluster: ConnectedCluster) -> datetime | None:
    """Returns when the current controller became active, or None if that is unknown. Raises as
    `release_stale_lease` does."""
    with suppress(NotEvaluated), ApiError.suppress(403):
        installation = install.find(cluster)
        if not installation.elects:
            return max(_starts(install.controllers(cluster, installation.namespace)), default=None)
        lease = _leases(cluster).find(LEASE, installation.namespace) or {}
        acquired = (lease.get("spec") or {}).get("acquireTime")
        return parse_timestamp(acquired) if acquired else None
    return None


def _starts(pods: Iterable[Mapping[str, Any]]) -> Iterator[datetime]:
    """Yields the start time of each running container."""
    for pod in pods:
        yield from (
            parse_timestamp(state["startedAt"])
            for state in container_states(pod, "running")
            if state
        )


def has_ended(lease: Mapping[str, Any], pods: Iterable[Mapping[str, Any]]) -> bool:
    """Whether the holder of a Lease has terminated. False if that is unknown.

    The holder's identity is ``HOST_UUID``. It is alive if a container on that host has been running since before the
    last renewal. ``pods`` are all pods that could contain it.
    """
    spec = lease.get("spec") or {}
    host = str(spec.get("holderIdentity") or "").rpartition("_")[0]
    if not host or not spec.get("renewTime"):
        return False

    renewed = parse_timestamp(spec["renewTime"])
    for pod in pods:
        hostname = str(pod["spec"].get("hostname") or pod["metadata"]["name"])[:63]
        may_hold = (
            pod["spec"].get("hostNetwork") or host == hostname or host.startswith(f"{hostname}.")
        )
        if may_hold and any(start <= renewed for start in _starts([pod])):
            return False
    return True


def _leases(cluster: ConnectedCluster) -> Resource:
    return cluster.resource("coordination.k8s.io/v1", "Lease")
