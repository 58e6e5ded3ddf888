"""Cluster mesh: the name and ID of each cluster, and the global Services that they share."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.extension import (
    FieldPath,
    Finding,
    ObjectRef,
    annotations_of,
    lint_rule,
    name_of,
    redact_text,
    value_at,
)
from pytest_k8sha.lint.for_systems.network_addons import NOT_SHARED, certainty
from pytest_k8sha.models.workloads.objects import subject
from pytest_k8sha.systems.cilium.settings import CONFIG_MAP, config_maps

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object, Scope
    from pytest_k8sha.models.network.address_ranges import Reader

GLOBAL, SHARED, AFFINITY = (
    f"service.cilium.io/{name}" for name in ("global", "shared", "affinity")
)
ALIASES = {
    GLOBAL: "io.cilium/global-service",
    SHARED: "io.cilium/shared-service",
    AFFINITY: "io.cilium/service-affinity",
}
ALLOWED = {
    GLOBAL: ("true", "false"),
    SHARED: ("true", "false"),
    AFFINITY: ("local", "remote", "none"),
}
SYNC_SLICES = "service.cilium.io/global-sync-endpoint-slices"
GLOBAL_NAMESPACE = "clustermesh.cilium.io/global"
PEER_DOMAIN = ".mesh.cilium.io"


def annotation(service: Object, key: str) -> str:
    """Returns an annotation of a Service in lower case, under its current or its older name; empty
    if it is not set.
    """
    annotations = annotations_of(service)
    return annotations.get(key, annotations.get(ALIASES[key], "")).lower()


def is_annotated(service: Object) -> bool:
    return any(annotation(service, key) for key in ALIASES)


def is_global(service: Object) -> bool:
    return annotation(service, GLOBAL) == "true"


@lint_rule(NOT_SHARED, kinds=[("", "Service")])
def service_mistakes(service: Object, scope: Scope) -> Iterator[Finding]:
    """Finds the mesh annotations of a Service that are invalid or have no effect."""
    if not is_annotated(service):
        return

    def at(key: str) -> FieldPath:
        return FieldPath(
            service,
            ("metadata", "annotations", key if key in annotations_of(service) else ALIASES[key]),
        )

    for key, allowed in ALLOWED.items():
        value = annotation(service, key)
        if value and value not in allowed and "$" not in value:
            remedy = f"use one of {', '.join(allowed)}"
            message = f"{key} cannot be {redact_text(value, 'value')}"
            yield NOT_SHARED.failed("invalid-annotation", at(key), message, remedy)
        elif (
            key != GLOBAL
            and value in {"true", "local", "remote"}
            and not annotation(service, GLOBAL)
        ):
            message = f"{key} is ignored, because the Service is not global"
            remedy = f'add {GLOBAL}: "true"'
            yield NOT_SHARED.failed("not-global", at(key), message, remedy)

    if not is_global(service):
        return
    if value_at(service, "spec.clusterIP") == "None" and SYNC_SLICES not in annotations_of(service):
        message = "it is headless, so its DNS name resolves only to the pods of this cluster"
        remedy = (
            f'enable clustermesh.enableEndpointSliceSynchronization, and add {SYNC_SLICES}: "true"'
        )
        yield NOT_SHARED.failed("headless", at(GLOBAL), message, remedy, "warning")

    identities = [(obj.get("data") or {}).get("cluster-id", "0") for obj in config_maps(scope)]
    if identities and set(identities) <= {"", "0"}:
        message = f"it is global, but the cluster is in no mesh: {CONFIG_MAP} has no cluster-id"
        remedy = "give each cluster a unique cluster.id and cluster.name, and connect them; or remove the annotation"
        yield NOT_SHARED.failed("no-cluster-id", at(GLOBAL), message, remedy, certainty(scope))


@dataclass(frozen=True)
class ClusterMeshMember:
    """A cluster with an ID. ``peers`` are the names of those of its remote clusters that it reaches by IP address."""

    name: str
    id: str
    limit: str
    """Its ``max-connected-clusters``, which must be the same in all clusters of a mesh."""
    peers: frozenset[str]


def _settings(read: Reader) -> dict[str, str]:
    return next((obj.get("data") or {} for obj in read("", "ConfigMap", CONFIG_MAP)), {})


def local_namespaces(read: Reader) -> set[str]:
    """Returns the namespaces whose Services and pods the other clusters do not see."""
    default = _settings(read).get("clustermesh-default-global-namespace", "true")
    values = {
        name_of(obj): annotations_of(obj).get(GLOBAL_NAMESPACE, default)
        for obj in read("", "Namespace")
    }
    return {name for name, value in values.items() if value.lower() != "true"}


def api_servers(read: Reader) -> Iterator[Finding]:
    """Finds a clustermesh-apiserver without a ready replica.

    The other clusters keep the last addresses that they have read, so requests fail only after pods
    change.
    """
    for server in read("apps", "Deployment", "clustermesh-apiserver"):
        if not value_at(server, "status.readyReplicas"):
            observation = "it has no ready replica, so the other clusters do not learn of new or deleted pods here"
            remedy = "run at least one replica, and read the events and the logs of its pods"
            yield Finding.failed(server, observation, remedy=remedy, code="api-server-down")


def member_of(read: Reader) -> ClusterMeshMember | None:
    """Returns a cluster's identity in a mesh, and its peers; None if it has no cluster-id."""
    data = _settings(read)
    if data.get("cluster-id", "0") in {"", "0"}:
        return None

    workloads = [
        *read("apps", "DaemonSet", "cilium"),
        *read("apps", "Deployment", "clustermesh-apiserver"),
    ]
    hosts: list[str] = []
    for workload in workloads:
        for alias in value_at(workload, "spec.template.spec.hostAliases") or ():
            hosts += alias.get("hostnames") or ()

    peers = [host.removesuffix(PEER_DOMAIN) for host in hosts if host.endswith(PEER_DOMAIN)]
    name = data.get("cluster-name", "default")
    limit = data.get("max-connected-clusters", "255")
    return ClusterMeshMember(name, data["cluster-id"], limit, frozenset(peers))


def compare_identities(local: ClusterMeshMember, other: ClusterMeshMember, cluster: str) -> Finding:
    """Checks that two clusters can connect: they need different IDs and names, and the same limit.

    ``cluster`` is the name of ``other`` in the run.
    """
    name = f"identity, compared with cluster {cluster}"
    ref = ObjectRef.for_name(cluster, "Cluster")
    remedy = "rebuild one cluster, or change it and restart all its pods"
    if local.id == other.id:
        return Finding.failed(
            name, f"both clusters have the ID {local.id}", remedy=remedy, code="same-id", about=ref
        )

    if local.name == other.name:
        observation = f"both clusters have the name {local.name}"
        return Finding.failed(name, observation, remedy=remedy, code="same-name", about=ref)

    if local.limit != other.limit:
        observation = f"max-connected-clusters is {local.limit} here and {other.limit} there, so they do not connect"
        remedy = "rebuild one cluster with the same value"
        return Finding.failed(name, observation, remedy=remedy, code="limits-differ", about=ref)

    return Finding.passed(
        name, f"{local.name} has the ID {local.id}, and {other.name} has {other.id}", about=ref
    )


def compare_service(
    service: Object, remote: Mapping[str, Sequence[Object]], *, complete: bool
) -> Finding:
    """Checks that another cluster shares a global Service, with the same port names.

    ``remote`` has the Services of each connected cluster, and is ``complete`` if the mesh has no other clusters.
    """
    name = subject(service)
    counterparts = {}
    for cluster, candidates in remote.items():
        for candidate in candidates:
            if subject(candidate) == name and is_global(candidate):
                counterparts[cluster] = candidate

    is_shared = False
    for cluster, counterpart in counterparts.items():
        if annotation(counterpart, SHARED) == "false":
            continue

        is_shared = True
        missing = sorted(_port_names(service) - _port_names(counterpart))
        if missing:
            message = f"cluster {cluster} has no port named {', '.join(missing)}, so its pods get no requests for it"
            remedy = "give the ports the same names"
            return Finding.failed(service, message, remedy=remedy, code="ports-differ")

    has_affinity = annotation(service, AFFINITY) in {"local", "remote"}
    needs_remote = has_affinity or annotation(service, SHARED) == "false"
    if is_shared or (counterparts and not needs_remote):
        return Finding.passed(service, f"it is global in {', '.join(counterparts)} too")
    if not complete:
        return Finding.skipped(service, "no cluster of this run shares it, but the mesh has others")

    observation = (
        "no connected cluster shares a global Service of this name, so requests cannot move there"
    )
    remedy = (
        f'create the Service in the same namespace there, with {GLOBAL}: "true" and without {SHARED}: "false"'
        f'; if that namespace is not global, annotate it with {GLOBAL_NAMESPACE}: "true"'
    )
    return Finding.failed(service, observation, remedy=remedy, code="not-shared")


def _port_names(service: Object) -> set[str]:
    return {port.get("name") or '""' for port in value_at(service, "spec.ports") or ()}
