"""Managed control planes. Users cannot add an API server or set a flag, and one address may front several servers."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.add_ons import ManagedService
from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.leases import age
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.experiments.probes.cluster_health import control_plane
from pytest_k8sha.models.nodes import node_roles

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster


MANAGED_SERVICES: ExtensionPoint[ManagedService] = ExtensionPoint(
    "AddOn.managed_services", ManagedService
)


def find(cluster: ConnectedCluster) -> ManagedService | None:
    """Returns the managed service that runs a cluster's control plane; None for a self-managed cluster."""
    nodes: list[dict[str, Any]] = []
    with suppress(RequestError):  # without permission to list nodes, only the version is used
        nodes = cluster.snapshot.current("v1", "Node")
    return managed_by(cluster.capabilities.version, nodes)


def managed_by(version: str, nodes: Iterable[Mapping[str, Any]]) -> ManagedService | None:
    """Like `find`, from the API server's version and the nodes. A cluster with control plane nodes is self-managed,
    such as EKS Distro, whose version looks like that of EKS."""
    labels: set[str] = set()
    for node in nodes:
        if node_roles.is_control_plane(node):
            return None
        labels.update(node["metadata"].get("labels") or {})

    matching = (
        s for s in MANAGED_SERVICES if s.label in labels or (s.version and s.version in version)
    )
    return next(matching, None)


def judge_number(
    service: ManagedService, servers: list[control_plane.Endpoint]
) -> Iterator[Finding]:
    """Checks that the cluster advertises as many API servers as the service guarantees. Its etcd is external, so two
    API servers tolerate the loss of one."""
    (result,) = control_plane.judge_number(servers)
    if result.is_passed:
        yield result
    elif service.api_servers:
        yield replace(
            result,
            verdict=Verdict.PASSED if len(servers) >= service.api_servers else Verdict.FAILED,
            rule=f"{service.api_servers} API servers or more, as {service.name} guarantees",
            remedy=f"contact {service.name} support",
        )
    else:
        reason = f"{result.seen}; {service.name} runs the API servers, and several of them may share one address"
        yield Finding.skipped(result.subject, reason, about=result.object)


def judge_identities(
    service: ManagedService, leases: Iterable[Mapping[str, Any]], now: float
) -> Iterator[Finding]:
    """Checks that API servers renew their Leases. Stale Leases and the number of Leases are ignored: the service
    replaces API servers as the load changes, and a Lease remains for an hour."""
    fresh = [lease for lease in leases if control_plane.is_fresh(lease, now)]
    for lease in fresh:
        name = lease["metadata"]["name"]
        seconds = age(lease, now)
        ref = ObjectRef("Lease", name, "kube-system", "coordination.k8s.io/v1")
        yield Finding.passed(f"Lease {name}", f"renewed {seconds:.0f} s ago", about=ref)

    if not fresh:
        reason = f"{service.name}, which runs them, shows no fresh Lease"
        yield Finding.inconclusive(ObjectRef.for_name("API servers"), reason)
