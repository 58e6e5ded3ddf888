"""Checks the routes in manifests, for the APIs that can replace an Ingress."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.lint.manifest_rules import calls
from pytest_k8sha.models.routes.ingresses import ingress_backends
from pytest_k8sha.models.workloads.manifests import unknown_services

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.lint.manifest_set import ManifestSet

ROUTE_LINTERS: ExtensionPoint[Callable[[ManifestSet], Iterable[Finding]]] = ExtensionPoint(
    "LintSupport.route_linters"
)


def references(applied: ManifestSet) -> Iterator[Finding]:
    """Checks that the routes in the manifests refer to objects that exist."""
    for linter in ROUTE_LINTERS:
        yield from linter(applied)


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
