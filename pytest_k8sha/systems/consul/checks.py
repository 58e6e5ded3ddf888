"""Lists the checks of Consul, and checks its mesh gateways and whether its config entries reached it. Read-only."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover.service_dns import NETWORK_CONTROLS
from pytest_k8sha.extension import (
    Cause,
    NotEvaluated,
    ObjectRef,
    annotations_of,
    check,
    condition,
    redact_text,
    value_at,
)
from pytest_k8sha.models.workloads.model import require, subject
from pytest_k8sha.models.workloads.ready_replicas import ready_replicas
from pytest_k8sha.systems.consul import GROUP, entries, entry_checks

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
    entry_checks.check_intentions,
    entry_checks.check_wildcard,
    entry_checks.check_resolvers,
    entry_checks.check_splitters,
    entry_checks.check_exports,
    check_synced,
    check_gateways,
]
