"""Distinguishes system namespaces from application namespaces."""

from __future__ import annotations

from functools import cache

from pytest_k8sha.core.registry import ExtensionPoint, systems

MANAGED_NAMESPACES: ExtensionPoint[str] = ExtensionPoint("AddOn.managed_namespaces", str)


@cache
def addon_namespaces() -> frozenset[str]:
    """Returns the default namespaces of the add-ons that a cluster depends on."""
    return frozenset(namespace for system in systems() for namespace in system.namespaces)


@cache
def _managed() -> tuple[frozenset[str], tuple[str, ...]]:
    """Returns the names and the prefixes in `MANAGED_NAMESPACES`."""
    return frozenset(MANAGED_NAMESPACES), tuple(name[:-1] for name in MANAGED_NAMESPACES if name.endswith("*"))


def is_managed(namespace: str) -> bool:
    """Whether a cloud provider or distribution manages a namespace and its contents, and reverts changes by users."""
    names, prefixes = _managed()
    return namespace in names or namespace.startswith(prefixes)


def has_own_name(namespace: str) -> bool:
    """Whether it is named like those of a run, of `k8sha install` or of a read-only login. A tenant's can be too."""
    return namespace.partition("-")[0] == "k8sha"


def is_system(namespace: str) -> bool:
    """Whether a namespace belongs to the cluster itself: a fault there may stop the components that recovery needs."""
    return namespace.startswith("kube-") or namespace in addon_namespaces() or is_managed(namespace)
