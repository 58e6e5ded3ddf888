"""How the mesh experiments configure Consul.

A service's identity is its name, and each pod in the mesh needs a Service.
"""

from __future__ import annotations

import base64
from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.meshes.mesh import CALLERS, SERVER
from pytest_k8sha.extension import (
    ClusterFailover,
    Enrollment,
    NotEvaluated,
    ServiceMesh,
    annotations_of,
    name_of,
    value_at,
)
from pytest_k8sha.systems.consul import API_VERSION, GROUP
from pytest_k8sha.systems.consul.entries import exports_to_peers

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, MeshService, Object

INJECT = f"{GROUP}/connect-inject"
MIRRORING = "-enable-k8s-namespace-mirroring=true"
ALLOW_ALL = {"name": "*", "action": "allow"}


def _list(cluster: ConnectedCluster, kind: str) -> list[Object]:
    return cluster.snapshot.of_kind(GROUP, kind)


def _require_unique_name(service: MeshService) -> None:
    """Raises `NotEvaluated` if the experiment's pods could get the requests of a user's service with the same name.

    Without mirrored namespaces, all services of a datacenter share their names, also with those outside Kubernetes.
    """
    commands: list[str] = []
    for deployment in service.cluster.snapshot.of_kind("apps", "Deployment"):
        for container in deployment["spec"]["template"]["spec"]["containers"]:
            commands += container.get("command") or ()

    is_mirrored = any(MIRRORING in text for text in commands)
    if service.name == SERVER and not is_mirrored:
        raise NotEvaluated(
            f"Consul does not mirror namespaces here, so the trial's name {SERVER!r} may be in use"
        )


def _objects(
    service: MeshService, *sources: Object, defaults: Object | None = None, **spec: object
) -> list[Object]:
    """Returns what every experiment needs: the callers' Services, ServiceDefaults, and intentions for ``sources``."""
    _require_unique_name(service)
    intentions = {"destination": {"name": service.name}, "sources": [*sources], **spec}
    return [
        *(replace(service, name=caller).manifest() for caller in CALLERS),
        service.object(API_VERSION, "ServiceDefaults", {"protocol": "http", **(defaults or {})}),
        service.object(API_VERSION, "ServiceIntentions", intentions),
    ]


def _allows_plaintext(cluster: ConnectedCluster) -> bool:
    return any(
        value_at(mesh, "spec.allowEnablingPermissiveMutualTLS") for mesh in _list(cluster, "Mesh")
    )


def _peerings(cluster: ConnectedCluster) -> list[Object]:
    return [*_list(cluster, "PeeringAcceptor"), *_list(cluster, "PeeringDialer")]


class Consul(ServiceMesh):
    name = "Consul"
    api_group = GROUP

    def enrollment(self, cluster: ConnectedCluster) -> Enrollment:  # noqa: ARG002 - the same in every cluster
        member = {INJECT: "true", f"{GROUP}/transparent-proxy": "true"}
        return Enrollment(
            member={"annotations": member}, outsider={"annotations": {INJECT: "false"}}
        )

    def is_member(self, pod: Object) -> bool:
        return annotations_of(pod).get(f"{INJECT}-status") == "injected"

    def allow_all(self, service: MeshService) -> list[Object]:
        defaults = {"mutualTLSMode": "permissive"} if _allows_plaintext(service.cluster) else None
        return _objects(service, ALLOW_ALL, defaults=defaults)

    def require_mtls(self, service: MeshService) -> list[Object]:
        if not _allows_plaintext(service.cluster):
            raise NotEvaluated(
                "the Mesh does not allow permissive mTLS, so no request can be served for comparison"
            )
        return _objects(service, ALLOW_ALL, defaults={"mutualTLSMode": "strict"})

    def allow_only(
        self, service: MeshService, account: str, method: str, path: str
    ) -> list[Object]:
        permissions = [
            {"action": "allow", "http": {"pathExact": path, "methods": [method]}},
            {"action": "deny", "http": {"pathPrefix": "/"}},  # the default policy may allow
        ]
        return _objects(
            service, {"name": account, "permissions": permissions}, {"name": "*", "action": "deny"}
        )

    def require_token(self, service: MeshService, issuer: str, jwks: str) -> list[Object]:
        if not service.cluster.client.discovery.by_plural(GROUP, "jwtproviders"):
            raise NotEvaluated("this version of Consul has no JWTProvider")
        spec = {
            "issuer": issuer,
            "jsonWebKeySet": {"local": {"jwks": base64.b64encode(jwks.encode()).decode()}},
        }
        # The name of a provider is global, so it is named after the experiment's namespace.
        provider = service.object(API_VERSION, "JWTProvider", spec, service.namespace)
        return [
            provider,
            *_objects(service, ALLOW_ALL, jwt={"providers": [{"name": service.namespace}]}),
        ]

    def split(self, service: MeshService, weights: Mapping[str, int]) -> list[Object]:
        subsets = {
            name: {"filter": f'Service.Meta["pod-name"] == "{service.name}-{name}"'}
            for name in weights
        }
        splits = [
            {"weight": weight, "serviceSubset": version} for version, weight in weights.items()
        ]
        return [
            *self.allow_all(service),
            service.object(API_VERSION, "ServiceResolver", {"subsets": subsets}),
            service.object(API_VERSION, "ServiceSplitter", {"splits": splits}),
        ]

    def fail_over(self, local: MeshService, remote: MeshService) -> ClusterFailover:
        """Returns the config entries with which ``local`` fails over to ``remote`` through a peering."""
        # A peering does not say which cluster it leads to, so each cluster must have exactly one.
        outgoing = _peerings(local.cluster)
        incoming = _peerings(remote.cluster)
        kinds = sorted(obj["kind"] for obj in (*outgoing, *incoming))
        if kinds != ["PeeringAcceptor", "PeeringDialer"] or len(outgoing) != 1:
            raise NotEvaluated(
                "the trial needs one PeeringAcceptor in one cluster, and one PeeringDialer in the other"
            )

        peer = name_of(outgoing[0])
        consumer = name_of(incoming[0])
        source = {"name": CALLERS[0], "peer": consumer, "action": "allow"}
        exported = _objects(remote, ALLOW_ALL, source)
        exports = _list(remote.cluster, "ExportedServices")
        if not exports:
            spec = {"services": [{"name": remote.name, "consumers": [{"peer": consumer}]}]}
            exported.append(remote.object(API_VERSION, "ExportedServices", spec, "default"))
        elif ("*", consumer) not in exports_to_peers(exports[0]):
            raise NotEvaluated(
                f"the trial would have to change the only ExportedServices of {remote.cluster.name}"
            )

        failover = {"*": {"targets": [{"peer": peer}]}}
        resolver = local.object(API_VERSION, "ServiceResolver", {"failover": failover})
        host = f"{local.name}.virtual.consul"
        return ClusterFailover([*self.allow_all(local), resolver], exported, host)


SERVICE_MESHES = [Consul()]
