"""Checks the routes in manifests, for the APIs that can replace an Ingress."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.rules.lint.manifest_set import ManifestSet

ROUTE_LINTERS: ExtensionPoint[Callable[[ManifestSet], Iterable[Finding]]] = ExtensionPoint("LintSupport.route_linters")


def references(applied: ManifestSet) -> Iterator[Finding]:
    """Checks that the routes in the manifests refer to objects that exist."""
    for linter in ROUTE_LINTERS:
        yield from linter(applied)
