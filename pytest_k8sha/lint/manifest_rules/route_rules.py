"""Checks the routes and Ingresses in manifests, which often lack the Gateway and the objects of other namespaces."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.lint.manifest_rules import calls
from pytest_k8sha.models.routes import gateway_references
from pytest_k8sha.models.routes.gateways import GROUP, GatewayObjects
from pytest_k8sha.models.routes.ingresses import ingress_backends
from pytest_k8sha.models.workloads.manifests import unknown_services
from pytest_k8sha.models.workloads.model import subject

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.lint.manifest_set import ManifestSet


def references(applied: ManifestSet) -> Iterator[Finding]:
    """Checks the references of the routes and Gateways, as far as the manifests can show them."""
    kinds_and_namespaces = {
        (manifest.kind, manifest.data["metadata"].get("namespace"))
        for manifest in applied.manifests
        if manifest.group in {"", GROUP, "cert-manager.io"}
    }
    without_namespace = {
        subject(manifest.data)
        for manifest in applied.manifests
        if manifest.group == GROUP and not manifest.node("metadata.namespace")[1]
    }

    def is_complete(kind: str, namespace: str) -> bool:
        """An object counts as missing only if the manifests have others of its kind in its namespace."""
        if kind == "Service":
            return applied.shows_services(namespace)
        if not applied.complete or kind == "Namespace":
            return False

        kinds = [kind]
        if kind == "ReferenceGrant":  # it would be next to the objects that it gives access to
            kinds += ["Service", "Secret", "Certificate"]
        return any((name, namespace) in kinds_and_namespaces for name in kinds)

    def namespace_is_assumed(obj: Object) -> bool:
        return applied.namespace == "default" and subject(obj) in without_namespace

    gateways = GatewayObjects(
        applied.inventory.objects, complete=is_complete, namespace_is_assumed=namespace_is_assumed
    )
    yield from gateway_references.references(gateways, live=False)


def backends(applied: ManifestSet) -> Iterator[Finding]:
    """Checks that the routes, Ingresses and addresses in the manifests refer to Services that exist."""
    yield from references(applied)
    yield from calls.addresses(applied)

    checkable = []
    for ingress in applied.inventory.ingresses:
        namespace = ingress["metadata"]["namespace"]
        if applied.shows_services(namespace):
            checkable.append(ingress)
        else:
            yield unknown_services(ingress, namespace)

    yield from ingress_backends(replace(applied.inventory, ingresses=checkable))
