"""Checks Consul's config entries, whether they reached Consul, and its mesh gateways. Read-only."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover.service_dns import NETWORK_CONTROLS
from pytest_k8sha.extension import (
    Cause,
    NotEvaluated,
    ObjectRef,
    Problem,
    annotations_of,
    check,
    condition,
    redact_text,
    resource_check,
    value_at,
)
from pytest_k8sha.models.workloads.model import require, subject
from pytest_k8sha.models.workloads.ready_replicas import ready_replicas
from pytest_k8sha.systems.consul import API_VERSION, GROUP, entries

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object

SYNCED = (
    "ServiceIntentions",
    "ServiceResolver",
    "ServiceSplitter",
    "ServiceRouter",
    "ServiceDefaults",
    "ProxyDefaults",
    "Mesh",
    "ExportedServices",
    "PeeringAcceptor",
    "PeeringDialer",
)
REQUIRES = [f"kind:serviceintentions.{GROUP}"]


@resource_check(
    "TEN-CON-001",
    "Every Consul ServiceIntentions is valid",
    api_version=API_VERSION,
    kind="ServiceIntentions",
    severity="high",
    why="Consul rejects the whole entry, so the service keeps its earlier intentions or the default policy.",
    remedy="Correct the field that the finding names.",
    plural="serviceintentions",
    causes=[
        Cause("consul-intentions-invalid", "exposed", "{object} {is|are} not valid for Consul")
    ],
)
def check_intentions(intentions: Object) -> Iterator[Problem]:
    """The check fails for:

    - an entry without a source, and a source that has no name or is listed twice;
    - a source with both `action` and `permissions`, or with neither a valid `action` nor
      `permissions`;
    - `permissions` for the destination `*`;
    - a permission without a valid action, or with several paths, a relative path or an unknown
      method.
    """
    yield from entries.intention_problems(intentions)


@resource_check(
    "TEN-CON-002",
    "No Consul intention allows every service to reach every other",
    api_version=API_VERSION,
    kind="ServiceIntentions",
    severity="medium",
    why="Such an intention overrides a default policy that denies, for every tenant.",
    remedy="Correct the field that the finding names.",
    plural="serviceintentions",
    causes=[
        Cause("consul-allows-all", "exposed", "{object} {lets|let} every service reach every other")
    ],
)
def check_wildcard(intentions: Object) -> Iterator[Problem]:
    """An intention from `*` to `*` is accepted if its source and destination name the same Consul
    namespace, other than `default` or `*`.
    """
    for index, source in enumerate(intentions["spec"].get("sources") or ()):
        destination = intentions["spec"].get("destination") or {}
        namespace = source.get("namespace")
        is_named = namespace not in {None, "*", "default"}
        is_one_namespace = is_named and namespace == destination.get("namespace")
        are_wildcards = source.get("name") == "*" and destination.get("name") == "*"
        allows_all = are_wildcards and source.get("action") == "allow"
        if allows_all and not is_one_namespace:
            remedy = "allow the connections that are needed, and then change the action to deny"
            yield Problem(
                "it allows * to reach *", "allows-all", f"spec.sources[{index}]", remedy=remedy
            )


@resource_check(
    "FLT-CON-001",
    "Every Consul ServiceResolver is valid, and its failover leads to other instances",
    api_version=API_VERSION,
    kind="ServiceResolver",
    severity="high",
    why="A failover is not used until the local instances have failed.",
    remedy="Correct the field that the finding names.",
    causes=[
        Cause("consul-routing-invalid", "loss", "{object} {does|do} not route traffic as intended")
    ],
)
def check_resolvers(resolver: Object) -> Iterator[Problem]:
    """The check fails when a ServiceResolver:

    - names a subset that it does not define;
    - has a failover without a target, or one that leads only to the failed instances;
    - sets fields that exclude each other, such as `redirect` and `failover`.
    """
    yield from entries.resolver_problems(resolver)


@resource_check(
    "FLT-CON-002",
    "The weights of every Consul ServiceSplitter add up to 100",
    api_version=API_VERSION,
    kind="ServiceSplitter",
    severity="high",
    why="Consul rejects the entry, so traffic keeps its earlier shares.",
    remedy="Correct the field that the finding names.",
    causes=[Cause("consul-routing-invalid")],
)
def check_splitters(splitter: Object) -> Iterator[Problem]:
    """The check also fails when two splits have the same destination."""
    yield from entries.splitter_problems(splitter)


@resource_check(
    "FLT-CON-003",
    "Every service that Consul exports has valid consumers",
    api_version=API_VERSION,
    kind="ExportedServices",
    severity="high",
    why="A peer cannot fail over to a service that is not exported to it.",
    remedy="Correct the field that the finding names.",
    plural="exportedservices",
    causes=[Cause("consul-routing-invalid")],
)
def check_exports(exports: Object) -> Iterator[Problem]:
    """Each service needs at least one consumer. Each consumer must name exactly one `peer`, `partition`
    or `samenessGroup`, which cannot be `*`.
    """
    yield from entries.export_problems(exports)


@check(
    "FLT-CON-004",
    "Every config entry and peering has reached Consul",
    severity="high",
    impact="observe",
    why="Kubernetes stores an entry that Consul's servers refuse. It looks applied, and has no effect.",
    remedy="Correct what the condition Synced reports; the connect injector retries by itself.",
    controls=NETWORK_CONTROLS,
    requires=REQUIRES,
    causes=[Cause("consul-not-synced", "broken", "{object} {has|have} not reached Consul")],
)
def check_synced(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check fails when the condition `Synced` of an entry or a peering is false. If the
    condition is missing or unknown, the object is inconclusive.
    """
    objects = [obj for kind in SYNCED for obj in cluster.snapshot.of_kind(GROUP, kind)]
    require(objects, "config entry of Consul")
    for obj in objects:
        synced = condition(obj, "Synced")
        if synced.get("status") in {"True", "False"}:
            parts = [
                f"Synced is {synced['status']}",
                synced.get("reason"),
                redact_text(synced.get("message")),
            ]
            judge.that(
                synced["status"] == "True",
                obj,
                seen=": ".join(filter(None, parts)),
                code="not-synced",
            )
        else:
            judge.inconclusive(obj, "the connect injector has not reported whether it is synced")


@check(
    "FLT-CON-005",
    "Consul has two ready mesh gateways if traffic to other clusters needs them",
    severity="high",
    impact="observe",
    why="All traffic to peers and other datacenters passes the mesh gateways.",
    remedy="Set meshGateway.enabled to true and meshGateway.replicas to 2 in the Helm values.",
    controls=NETWORK_CONTROLS,
    requires=REQUIRES,
    causes=[
        Cause("consul-gateway-not-redundant", "maintenance", "{object} {is|are} not redundant")
    ],
    reads=["deployments.apps"],
)
def check_gateways(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check fails when fewer than two replicas of the mesh gateways are ready. It is evaluated
    if there is a mesh gateway, a service is exported to a peer, or a Mesh sets
    `peerThroughMeshGateways`.
    """
    read = partial(cluster.snapshot.of_kind, GROUP)
    users = [obj for obj in read("ExportedServices") if entries.exports_to_peers(obj)]
    users += [obj for obj in read("Mesh") if value_at(obj, "spec.peering.peerThroughMeshGateways")]
    deployments = cluster.snapshot.of_kind("apps", "Deployment")
    gateways = [obj for obj in deployments if _is_mesh_gateway(obj["spec"]["template"])]
    if not (users or gateways):
        raise NotEvaluated("there is no mesh gateway, and no entry needs one")

    ready = sum(ready_replicas(cluster, gateway) for gateway in gateways)
    observation = (
        f"{ready} ready" if gateways else f"there is none, but {subject(users[0])} needs one"
    )
    code = "one-gateway" if ready else "no-gateway"
    ref = ObjectRef.for_name("mesh gateways of Consul")
    related = [] if gateways else users[:1]
    judge.that(ready >= 2, ref, seen=observation, code=code, related=related)


def _is_mesh_gateway(template: Object) -> bool:
    labels = value_at(template, "metadata.labels") or {}
    is_annotated = annotations_of(template).get(f"{GROUP}/gateway-kind") == "mesh-gateway"
    return is_annotated or "mesh-gateway" in {labels.get("component"), labels.get("app")}


CHECKS = [
    check_intentions,
    check_wildcard,
    check_resolvers,
    check_splitters,
    check_exports,
    check_synced,
    check_gateways,
]
