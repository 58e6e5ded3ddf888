"""How the mesh experiments configure Linkerd."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.patches import merge
from pytest_k8sha.extension import (
    ClusterFailover,
    Enrollment,
    NotEvaluated,
    ServiceMesh,
    is_being_deleted,
    labels_of,
    value_at,
)
from pytest_k8sha.systems.linkerd.policy_evaluation import GROUP, has_proxy

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, MeshService, Object

INJECT = "linkerd.io/inject"
COMPONENT = "linkerd.io/control-plane-component"
CONTAINERS = {"destination": ("destination", "policy"), "identity": ("identity",)}
"""The containers that proxies connect to, by component."""


class Linkerd(ServiceMesh):
    """Builds the Linkerd objects for each mesh experiment. Linkerd does not validate tokens, so there are none for
    that."""

    name = "Linkerd"
    api_group = GROUP
    discovers_on_first_use = True

    def enrollment(self, cluster: ConnectedCluster) -> Enrollment:
        configurations = cluster.resource(
            "admissionregistration.k8s.io/v1", "MutatingWebhookConfiguration"
        ).list()
        names = {
            webhook["name"] for each in configurations for webhook in each.get("webhooks") or ()
        }
        if "linkerd-proxy-injector.linkerd.io" not in names:
            raise NotEvaluated(
                f"cluster {cluster.name} has no webhook that injects Linkerd's proxy"
            )
        return Enrollment(
            member={"annotations": {INJECT: "enabled"}},
            outsider={"annotations": {INJECT: "disabled"}},
        )

    def is_member(self, pod: Object) -> bool:
        return has_proxy(pod)

    def allow_all(self, service: MeshService) -> list[Object]:
        return [_server(service), _authorization(service, "Server", service.name)]

    def require_mtls(self, service: MeshService) -> list[Object]:
        reference = {"group": GROUP, "kind": "MeshTLSAuthentication", "name": service.name}
        return [
            _server(service),
            service.object(f"{GROUP}/v1alpha1", "MeshTLSAuthentication", {"identities": ["*"]}),
            _authorization(service, "Server", service.name, reference),
        ]

    def allow_only(
        self, service: MeshService, account: str, method: str, path: str
    ) -> list[Object]:
        """Authorizes one ServiceAccount for one method and path.

        A request that matches no route gets 404. A second route without an authorization turns that into 403.
        """
        parent = {"group": GROUP, "kind": "Server", "name": service.name}
        allowed = {"matches": [{"method": method, "path": {"type": "Exact", "value": path}}]}
        return [
            _server(service),
            _route(service, "allowed", parent, allowed),
            _route(
                service,
                "denied",
                parent,
                {"matches": [{"path": {"type": "PathPrefix", "value": "/"}}]},
            ),
            _authorization(
                service, "HTTPRoute", "allowed", {"kind": "ServiceAccount", "name": account}
            ),
        ]

    def split(self, service: MeshService, weights: Mapping[str, int]) -> list[Object]:
        parent = {"group": "core", "kind": "Service", "name": service.name, "port": service.port}
        backends = [
            {"name": f"{service.name}-{v}", "port": service.port, "weight": w}
            for v, w in weights.items()
        ]
        route = _route(service, "split", parent, {"backendRefs": backends})
        return [*self.allow_all(service), *map(service.manifest, weights), route]

    def fail_over(self, local: MeshService, remote: MeshService) -> ClusterFailover:
        """Exports the remote Service, and adds a TrafficSplit that falls back to its mirror.

        Only the failover extension prefers local pods; a federated Service uses all clusters at once.
        """
        link = _link(local.cluster, remote.cluster)
        if not local.cluster.resource("apps/v1", "Deployment").list(
            labels="app.kubernetes.io/name=linkerd-failover"
        ):
            raise NotEvaluated(
                f"cluster {local.cluster.name} does not run Linkerd's failover extension"
            )

        labels = value_at(link, "spec.selector.matchLabels")
        if not labels:
            raise NotEvaluated("the Link does not select Services for its gateway by matchLabels")

        mirror = f"{local.name}-{link['spec']['targetClusterName']}"
        backends = [{"service": local.name, "weight": 1}, {"service": mirror, "weight": 0}]
        spec = {"service": local.name, "backends": backends}
        split = local.object("split.smi-spec.io/v1alpha2", "TrafficSplit", spec)
        split["metadata"]["labels"] = {"failover.linkerd.io/controlled-by": "linkerd-failover"}
        split["metadata"]["annotations"] = {"failover.linkerd.io/primary-service": local.name}
        exported = merge(remote.manifest(), {"metadata": {"labels": labels}})
        return ClusterFailover([*self.allow_all(local), split], [*self.allow_all(remote), exported])

    def control_plane(self, cluster: ConnectedCluster) -> list[tuple[Object, str]]:
        return [
            (pod, container)
            for pod in cluster.resource("v1", "Pod").list(labels=COMPONENT)
            if value_at(pod, "status.phase") == "Running" and not is_being_deleted(pod)
            for container in CONTAINERS.get(labels_of(pod)[COMPONENT], ())
        ]


def _server(service: MeshService) -> Object:
    """Returns the Server for the service's port.

    A Server replaces the default policy for its port. Every release since 2.11 serves v1beta1.
    """
    spec = {
        "podSelector": {"matchLabels": service.selector},
        "port": service.port,
        "proxyProtocol": "HTTP/1",
    }
    return service.object(f"{GROUP}/v1beta1", "Server", spec)


def _route(service: MeshService, name: str, parent: Object, rule: Object) -> Object:
    return service.object(
        f"{GROUP}/v1beta3", "HTTPRoute", {"parentRefs": [parent], "rules": [rule]}, name
    )


def _authorization(service: MeshService, kind: str, name: str, *required: Object) -> Object:
    """Returns an AuthorizationPolicy for the target ``kind`` and ``name``. Without ``required``, it admits every
    client."""
    spec = {
        "targetRef": {"group": GROUP, "kind": kind, "name": name},
        "requiredAuthenticationRefs": list(required),
    }
    return service.object(f"{GROUP}/v1alpha1", "AuthorizationPolicy", spec)


def _link(local: ConnectedCluster, remote: ConnectedCluster) -> Object:
    """Returns the Link that has the name of the remote cluster, or an address of its gateway."""
    gateways = remote.resource("v1", "Service").list(fields="metadata.name=linkerd-gateway")
    entries = [
        entry
        for gateway in gateways
        for entry in value_at(gateway, "status.loadBalancer.ingress") or ()
    ]
    addresses = {entry.get("ip") or entry.get("hostname") for entry in entries}
    for link in local.snapshot.of_kind("multicluster.linkerd.io", "Link"):
        spec = link.get("spec") or {}
        if spec.get("targetClusterName") == remote.name:
            return link
        if addresses.intersection(spec.get("gatewayAddress", "").split(",")):
            return link

    raise NotEvaluated(
        f"no Link of {local.name} has the name or the gateway address of {remote.name}"
    )


SERVICE_MESHES = [Linkerd()]
