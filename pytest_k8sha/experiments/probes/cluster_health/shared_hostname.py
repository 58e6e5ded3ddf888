"""Judges the Leases of a local cluster whose API servers share one host name.

The name of an API server's Lease is a hash of its host name (``pkg/server/config.go`` of k8s.io/apiserver), so these
servers all renew the same Lease. That is a limit of this machine, and no fault of the cluster.
"""

from __future__ import annotations

import socket
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.names import is_label_value
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.experiments.probes.cluster_health import control_plane

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.probes.cluster_health.control_plane import Endpoint


def servers_sharing(
    cluster: ConnectedCluster, servers: list[Endpoint], leases: list[dict[str, Any]]
) -> list[Endpoint]:
    """Returns those of ``servers`` that share the host name of this machine."""
    if control_plane.SHARED_HOSTNAME not in cluster.capabilities.known:
        # No provider describes a local cluster that is used as a context, but its Lease names the host.
        hosts = {labels_of(lease).get(HOSTNAME) for lease in leases}
        if socket.gethostname() not in hosts:
            return []

    if control_plane.are_placeholders(servers):
        members = servers
    elif cluster.provider.name == "local":
        urls = {server.url for server in control_plane.provided(cluster)}
        members = [server for server in servers if server.url in urls]
    else:
        return []

    return members if len(members) > 1 else []


def judge_identities(
    servers: list[Endpoint], sharing: list[Endpoint], leases: list[dict[str, Any]], now: float
) -> Iterator[Finding]:
    """Like `control_plane.judge_identities`, where the servers in ``sharing`` count as one."""
    hostname = socket.gethostname()
    if not leases and not (hostname and is_label_value(hostname)):
        # An API server labels its Lease with its host name, and cannot create it with an invalid label.
        reason = "it cannot create a Lease, because the host name of this machine is not a valid label value"
        for server in servers:
            yield Finding.skipped(server, reason)
        return

    reason = "the members of this local cluster share one host name, and therefore one Lease"
    for server in sharing:
        yield Finding.skipped(server, reason)

    # Since 1.36 the Lease has the address of the server that renewed it last, which then stands for all of them.
    peers = {
        control_plane.peer_address(lease) for lease in leases if control_plane.is_fresh(lease, now)
    }
    writers = [server for server in sharing if server.address in peers]
    representative = writers[0] if writers else sharing[0]

    separate = [server for server in servers if server not in sharing]
    yield from control_plane.judge_identities([representative, *separate], leases, now)
