"""Read-only checks of the API servers: their health, their Leases and their number."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.kubernetes.versions import server_minor
from pytest_k8sha.experiments.probes.cluster_health import (
    control_plane,
    lease_clock,
    managed_control_plane,
    shared_hostname,
)

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge

_LEASES_SINCE = 26
"""The minor version in which the feature gate APIServerIdentity was turned on."""


@check(
    "AVL-API-001",
    "Every API server is live and ready, and passes each of its health checks",
    severity="critical",
    impact="observe",
    why="A load balancer hides a broken API server: a share of the requests fails, and the next failure is an outage.",
    remedy="Read the log of the kube-apiserver that the finding names, and remove it from the endpoints of "
    "default/kubernetes until it is ready.",
    controls=control_sets.REDUNDANCY,
    causes=[Cause("api-server-unhealthy")],
    reads=["leases.coordination.k8s.io"],
)
def check_health(cluster: Cluster, judge: Judge) -> None:
    """The check reads every `/readyz` and `/livez` check of each API server. The API servers are the
    endpoints of `default/kubernetes`, plus those that the provider knows, because a server that
    loses its etcd drops out of the endpoints after 15 s.
    """
    servers = control_plane.known(cluster)
    control_plane.require_real_addresses(servers)
    responses = control_plane.answers(cluster, servers)
    addresses = control_plane.addresses(servers)
    description = (
        f"an API server answers at its own address ({addresses}), bypassing the load balancer"
    )
    if judge.control(
        control_plane.reachable(responses), description, remedy=control_plane.UNREACHABLE
    ):
        judge.add(control_plane.judge_health(servers, responses))


@check(
    "AVL-API-002",
    "Every API server renews its own Lease",
    severity="high",
    impact="observe",
    why="An API server that cannot write stops renewing its Lease first, and one without a Lease is missing from "
    "the count of API servers.",
    remedy="Check the API server that holds the Lease; delete the Lease of an API server that was retired.",
    controls=control_sets.REDUNDANCY,
    causes=[Cause("api-server-unhealthy")],
    reads=["leases.coordination.k8s.io"],
)
def check_leases(cluster: Cluster, judge: Judge) -> None:
    """On a local cluster whose members share the host name of the machine, as on macOS and in ordinary
    containers, the API servers share one Lease. The check then evaluates that Lease, and lists the
    individual servers as skipped.
    """
    now = control_plane.server_time(cluster)
    leases = control_plane.identity_leases(cluster)
    if not leases and server_minor(cluster.capabilities.version) < _LEASES_SINCE:
        raise NotEvaluated(f"API servers have no Leases before Kubernetes 1.{_LEASES_SINCE}")

    service = managed_control_plane.find(cluster)
    if service:
        judge.add(managed_control_plane.judge_identities(service, leases, now))
        return

    servers = control_plane.endpoints(cluster)
    sharing = shared_hostname.servers_sharing(cluster, servers, leases)
    # The name of an API server's Lease is derived from its host name.
    if sharing:
        judge.add(shared_hostname.judge_identities(servers, sharing, leases, now))
    else:
        judge_at = partial(control_plane.judge_identities, servers, leases)
        judge.add(lease_clock.confirmed(cluster, judge_at, now))


@check(
    "AVL-API-003",
    "The control plane has three API servers or more",
    severity="high",
    impact="observe",
    why="With one or two members, losing or upgrading one breaks the etcd quorum or makes the API unavailable.",
    remedy="Run three control-plane members, in three zones, behind one load balancer.",
    controls=control_sets.REDUNDANCY,
    causes=[Cause("too-few-api-servers")],
    reads=["leases.coordination.k8s.io"],
)
def check_count(cluster: Cluster, judge: Judge) -> None:
    """On EKS, GKE and AKS, you cannot add an API server. Two are enough on EKS, which guarantees two
    and runs three etcd members. On GKE and AKS one endpoint may represent several API servers, so
    their number is not evaluated.
    """
    servers = control_plane.endpoints(cluster)
    service = managed_control_plane.find(cluster)
    managed = service and managed_control_plane.judge_number(service, servers)
    judge.add(managed or control_plane.judge_number(servers))
