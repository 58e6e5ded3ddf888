"""Checks Gateway API routes in manifests, which often lack the Gateway and the objects of other namespaces."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.models.workloads.model import subject
from pytest_k8sha.systems.gateway_api import references
from pytest_k8sha.systems.gateway_api.objects import GROUP, GatewayObjects

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding, Object
    from pytest_k8sha.lint.manifest_set import ManifestSet


def _lint_references(applied: ManifestSet) -> Iterator[Finding]:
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
    yield from references.references(gateways, live=False)


ROUTE_LINTERS = [_lint_references]
