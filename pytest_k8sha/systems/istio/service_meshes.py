"""How the mesh experiments configure Istio, in sidecar mode."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.experiments.meshes.mesh import VERSION
from pytest_k8sha.extension import (
    ClusterFailover,
    Enrollment,
    NotEvaluated,
    ServiceMesh,
    is_being_deleted,
    labels_of,
    value_at,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, MeshService, Object

NETWORKING, SECURITY = "networking.istio.io/v1beta1", "security.istio.io/v1beta1"
"""Unlike v1, these are also served before Istio 1.22."""
REVISION = "istio.io/rev"
_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----(.*?)-----END", re.DOTALL)


class Istio(ServiceMesh):
    name = "Istio"
    api_group = "security.istio.io"

    def enrollment(self, cluster: ConnectedCluster) -> Enrollment:
        """Returns the labels that put a namespace and its pods into the mesh.

        It uses the default revision if there is one, and otherwise the last by name.
        """
        resource = cluster.resource(
            "admissionregistration.k8s.io/v1", "MutatingWebhookConfiguration"
        )
        injectors = [
            (labels_of(configuration), str(webhook.get("namespaceSelector")))
            for configuration in resource.list()
            for webhook in configuration.get("webhooks") or []
            if webhook["name"].endswith("sidecar-injector.istio.io")
        ]
        if not injectors:
            raise NotEvaluated(
                f"cluster {cluster.name} has no webhook that injects Istio's sidecar"
            )

        # The webhook of the default revision selects namespaces by istio-injection=enabled.
        has_default = any("'enabled'" in selector for _, selector in injectors)
        revision = max(labels.get(REVISION, "") for labels, _ in injectors)
        return Enrollment(
            namespace={
                "labels": {"istio-injection": "enabled"} if has_default else {REVISION: revision}
            },
            member={"labels": {"sidecar.istio.io/inject": "true"}},
            outsider={"labels": {"sidecar.istio.io/inject": "false"}},
        )

    def is_member(self, pod: Object) -> bool:
        containers = all_containers(pod["spec"])
        return any(container["name"] == "istio-proxy" for container in containers)

    def allow_all(self, service: MeshService) -> list[Object]:
        return _access_policies(service, "PERMISSIVE", {})

    def require_mtls(self, service: MeshService) -> list[Object]:
        return _access_policies(service, "STRICT", {})

    def allow_only(
        self, service: MeshService, account: str, method: str, path: str
    ) -> list[Object]:
        source = {"principals": [f"*/ns/{service.namespace}/sa/{account}"]}  # in any trust domain
        rule = {
            "from": [{"source": source}],
            "to": [{"operation": {"methods": [method], "paths": [path]}}],
        }
        return _access_policies(service, "STRICT", rule)

    def require_token(self, service: MeshService, issuer: str, jwks: str) -> list[Object]:
        return [
            service.object(
                SECURITY, "RequestAuthentication", {"jwtRules": [{"issuer": issuer, "jwks": jwks}]}
            ),
            *_access_policies(
                service, "STRICT", {"from": [{"source": {"requestPrincipals": [f"{issuer}/*"]}}]}
            ),
        ]

    def split(self, service: MeshService, weights: Mapping[str, int]) -> list[Object]:
        host = service.name  # Istio adds the namespace and the cluster's domain
        subsets = [{"name": version, "labels": {VERSION: version}} for version in weights]
        route = [
            {"destination": {"host": host, "subset": name}, "weight": weight}
            for name, weight in weights.items()
        ]
        return [
            *self.allow_all(service),
            service.object(NETWORKING, "DestinationRule", {"host": host, "subsets": subsets}),
            service.object(
                NETWORKING, "VirtualService", {"hosts": [host], "http": [{"route": route}]}
            ),
        ]

    def fail_over(self, local: MeshService, remote: MeshService) -> ClusterFailover:
        _require_one_mesh(local.cluster, remote.cluster)
        policy = {
            "loadBalancer": {
                "localityLbSetting": {
                    "enabled": True,
                    "failoverPriority": ["topology.istio.io/cluster"],
                }
            },
            "outlierDetection": {
                "consecutive5xxErrors": 1,
                "interval": "1s",
                "maxEjectionPercent": 100,
            },
        }
        # A remote cluster gets its configuration from the primary, which may be either of the two.
        rule = local.object(
            NETWORKING, "DestinationRule", {"host": local.name, "trafficPolicy": policy}
        )
        return ClusterFailover([*self.allow_all(local), rule], [*self.allow_all(remote), rule])

    def control_plane(self, cluster: ConnectedCluster) -> list[tuple[Object, str]]:
        pods = cluster.resource("v1", "Pod").list(labels="app=istiod")
        running = (pod for pod in pods if value_at(pod, "status.phase") == "Running")
        return [(pod, "discovery") for pod in running if not is_being_deleted(pod)]


def _access_policies(service: MeshService, mode: str, rule: Mapping[str, object]) -> list[Object]:
    """Policies for the whole namespace. They replace the mesh's mTLS mode, and add to its ALLOW policies."""
    return [
        service.object(SECURITY, "PeerAuthentication", {"mtls": {"mode": mode}}),
        service.object(SECURITY, "AuthorizationPolicy", {"action": "ALLOW", "rules": [rule]}),
    ]


def remote_secrets(cluster: ConnectedCluster) -> set[str]:
    """Returns the ids of the clusters whose endpoints this cluster's istiod discovers."""
    secrets = cluster.resource("v1", "Secret").list(labels="istio/multiCluster=true")
    return {cluster_id for secret in secrets for cluster_id in secret.get("data") or ()}


def _require_one_mesh(first: ConnectedCluster, second: ConnectedCluster) -> None:
    """Raises `NotEvaluated` unless the two clusters are in one mesh.

    A cluster without its own istiod does not show its id, but it has the root certificate of its
    primary.
    """
    seen_by_first = remote_secrets(first)
    seen_by_second = remote_secrets(second)
    if not (seen_by_first or seen_by_second):
        raise NotEvaluated("neither cluster has a remote secret, so they are not in one mesh")
    if not (
        seen_by_first & _cluster_ids(second)
        or seen_by_second & _cluster_ids(first)
        or _root_certificates(first) & _root_certificates(second)
    ):
        raise NotEvaluated(
            "no remote secret names the other cluster, and they have different root certificates"
        )


def _cluster_ids(cluster: ConnectedCluster) -> set[str]:
    """Returns the cluster IDs that the pods of istiod are started with."""
    ids = set()
    for pod in cluster.resource("v1", "Pod").list(labels="app=istiod"):
        for container in pod["spec"]["containers"]:
            for variable in container.get("env", ()):
                if variable["name"] == "CLUSTER_ID":
                    ids.add(variable.get("value", ""))
    return ids


def _root_certificates(cluster: ConnectedCluster) -> set[str]:
    """Returns the root certificates that istiod publishes in the namespaces."""
    config_maps = cluster.resource("v1", "ConfigMap").list(
        fields="metadata.name=istio-ca-root-cert"
    )
    bundles = {
        (config_map.get("data") or {}).get("root-cert.pem", "") for config_map in config_maps
    }
    return {"".join(body.split()) for bundle in bundles for body in _CERTIFICATE.findall(bundle)}


SERVICE_MESHES = [Istio()]
