"""Builds pods that comply with the Pod Security Standards and with a tenant's own rules."""

from __future__ import annotations

import copy
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.model import nonce
from pytest_k8sha.models.tenants import admitted_pods
from pytest_k8sha.models.tenants.admitted_pods import Fields

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.models.tenants.tenant import Tenant

    Manifest = dict[str, Any]

IMAGE = "pause:3.10"
REGISTRY = "registry.k8s.io/"

SAFE: dict[str, Any] = {
    "allowPrivilegeEscalation": False,
    "runAsNonRoot": True,
    "capabilities": {"drop": ["ALL"]},
    "seccompProfile": {"type": "RuntimeDefault"},
}
"""The security context of a container under the restricted level."""


def image(tenant: Tenant) -> str:
    """An image that this tenant may use."""
    return _fields(tenant).image


def _fields(tenant: Tenant) -> Fields:
    """Returns the labels and the image for a tenant's pods: as it declares them, or as its copied pods have them."""
    labels = tenant.expects.labels
    registries = tenant.expects.registries
    if not (labels or registries) and tenant.cluster.state.provider == "twin":
        return _copied_fields(tenant.cluster, tenant.namespace)
    return Fields(labels, f"{(registries or [REGISTRY])[0].rstrip('/')}/{IMAGE}")


@lru_cache(maxsize=4096)
def _copied_fields(cluster: ConnectedCluster, namespace: str) -> Fields:
    def build(fields: Fields) -> Manifest:
        containers = [{"name": "main", "image": fields.image, "securityContext": SAFE}]
        spec = {"automountServiceAccountToken": False, "containers": containers}
        return {"metadata": {"name": nonce("pod"), "labels": fields.labels}, "spec": spec}

    return admitted_pods.find(cluster, namespace, Fields({}, REGISTRY + IMAGE), build)


def container(tenant: Tenant, name: str = "main", **fields: Any) -> Manifest:
    """Returns a compliant container without resources, which a LimitRange may default."""
    return {"name": name, "image": image(tenant), "securityContext": copy.deepcopy(SAFE), **fields}


def pod(
    tenant: Tenant, *, name: str = "", labels: dict[str, str] | None = None, **spec: Any
) -> Manifest:
    """Returns a pod that complies with the restricted level and with the tenant's own pod rules."""
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": name or nonce("pod"),
            "namespace": tenant.namespace,
            "labels": {**_fields(tenant).labels, **(labels or {})},
        },
        "spec": {
            "automountServiceAccountToken": False,
            "terminationGracePeriodSeconds": 0,
            "containers": [container(tenant)],
            **spec,
        },
    }


def deployment(
    tenant: Tenant, *, name: str = "", template: Manifest | None = None, replicas: int = 1
) -> Manifest:
    """Returns a Deployment of compliant pods. ``template`` is a pod whose labels and spec are used instead."""
    app_name = name or nonce("app")
    base = copy.deepcopy(template or pod(tenant))
    labels = {**base["metadata"].get("labels", {}), "app.kubernetes.io/name": app_name}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {
            "name": app_name,
            "namespace": tenant.namespace,
            "labels": dict(_fields(tenant).labels),
        },
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": {"app.kubernetes.io/name": app_name}},
            "template": {"metadata": {"labels": labels}, "spec": base["spec"]},
        },
    }
