"""Builds valid objects for a tenant's namespace that have no effect, and creates them for the duration of a check."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.objects import name_of, namespace_of
from pytest_k8sha.core.kubernetes.quantity import format_quantity, parse
from pytest_k8sha.core.model import nonce
from pytest_k8sha.models.tenants.resource_usage.resource_limits import bounds

if TYPE_CHECKING:
    from fractions import Fraction

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.tenants.tenant import Tenant

BACKEND = {"service": {"name": "web", "port": {"number": 80}}}


@contextmanager
def temporary(cluster: ConnectedCluster, obj: Object) -> Iterator[Object]:
    """Creates an object as the administrator, yields its manifest, and deletes it."""
    resource = cluster.resource(obj["apiVersion"], obj["kind"])
    resource.create(obj)
    try:
        yield obj
    finally:
        resource.delete(name_of(obj), namespace_of(obj))


def manifest(tenant: Tenant, api_version: str, kind: str, prefix: str, **fields: Any) -> Object:
    """Returns an object with a new name, and with the labels that the tenant requires."""
    labels = dict(tenant.expects.labels)
    metadata = {"name": nonce(prefix), "namespace": tenant.namespace, "labels": labels}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


def service(tenant: Tenant, **spec: Any) -> Object:
    """Returns a Service without endpoints. A field that is None is left out."""
    spec = {"ports": [{"port": 80, "protocol": "TCP"}], **_without_nulls(spec)}
    return manifest(tenant, "v1", "Service", "svc", spec=spec)


def ingress(tenant: Tenant, **spec: Any) -> Object:
    """Returns an Ingress of a class that no controller serves, by default for one of the tenant's own hosts."""
    domain = (tenant.expects.domains or ["k8sha.invalid"])[0]
    spec = {"ingressClassName": "k8sha-nobody", "rules": rules_for(f"app.{domain}"), **spec}
    return manifest(tenant, "networking.k8s.io/v1", "Ingress", "ing", spec=_without_nulls(spec))


def rules_for(host: str) -> list[Object]:
    """Returns the rules of an Ingress for one host; for every host if that is empty."""
    rule = {"http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": BACKEND}]}}
    return [{"host": host, **rule} if host else rule]


def claim(tenant: Tenant, size: Fraction, **spec: Any) -> Object:
    """Returns a claim of ``size`` bytes. Without a storage class, it stays unbound."""
    resources = {"requests": {"storage": format_quantity(size)}}
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "",
        "resources": resources,
        **spec,
    }
    return manifest(tenant, "v1", "PersistentVolumeClaim", "claim", spec=spec)


def smallest_claim(cluster: ConnectedCluster, namespace: str) -> Fraction:
    """Returns the minimum size of a claim in a namespace, or 1Gi if it has none."""
    return bounds(cluster, namespace, "PersistentVolumeClaim").least.get("storage", parse("1Gi"))


def _without_nulls(fields: Object) -> Object:
    return {key: value for key, value in fields.items() if value is not None}
