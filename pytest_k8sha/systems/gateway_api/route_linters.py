"""Checks Gateway API routes in manifests, which often lack the Gateway and the objects of other namespaces."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.rules.workloads.model import subject
from pytest_k8sha.systems.gateway_api import references
from pytest_k8sha.systems.gateway_api.objects import GROUP, GatewayObjects

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding
    from pytest_k8sha.rules.lint.manifest_set import ManifestSet


def _lint_references(applied: ManifestSet) -> Iterator[Finding]:
    """An object counts as missing only if the manifests have others of its kind in its namespace. A ReferenceGrant
    also counts as missing if they have the Services or Secrets that it would belong to."""
    present = {
        (manifest.kind, manifest.data["metadata"].get("namespace"))
        for manifest in applied.manifests
        if manifest.group in {"", GROUP, "cert-manager.io"}
    }

    def complete(kind: str, namespace: str) -> bool:
        if kind == "Service":
            return applied.shows_services(namespace)

        kinds = (kind, "Service", "Secret", "Certificate") if kind == "ReferenceGrant" else (kind,)
        return (
            applied.complete
            and kind != "Namespace"
            and any((name, namespace) in present for name in kinds)
        )

    without_namespace = {
        subject(m.data)
        for m in applied.manifests
        if m.group == GROUP and not m.node("metadata.namespace")[1]
    }
    for result in references.references(
        GatewayObjects(applied.inventory.objects, complete=complete), live=False
    ):
        guessed = result.subject in without_namespace and applied.namespace == "default"
        if (
            guessed
            and result.code.startswith(references.ACROSS_NAMESPACES)
            and "namespace" in result.seen
        ):
            reason = f"{result.seen}, unless it is applied to another namespace (--namespace)"
            yield result.as_inconclusive(reason)
        else:
            yield result


ROUTE_LINTERS = [_lint_references]
