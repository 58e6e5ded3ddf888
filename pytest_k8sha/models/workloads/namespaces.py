"""Distinguishes system namespaces from application namespaces."""

from __future__ import annotations

from fnmatch import fnmatchcase
from functools import cache

from pytest_k8sha.core.registry import ExtensionPoint, systems

COMMON_ADD_ON_NAMESPACES = (
    "monitoring", "logging", "observability", "tracing", "prometheus", "grafana", "loki", "tempo", "jaeger", "datadog",
    "opentelemetry", "fluent-bit", "metrics-server", "kubernetes-dashboard", "ingress", "nginx-ingress", "falco",
    "projectcontour", "external-secrets", "sealed-secrets", "external-dns", "vault", "tekton-*", "argo-cd", "kong",
)  # fmt: skip
"""Common namespaces of shared add-ons that no system declares."""

ADD_ON_NAMESPACES: ExtensionPoint[str] = ExtensionPoint("AddOn.namespaces", str)
MANAGED_NAMESPACES: ExtensionPoint[str] = ExtensionPoint("AddOn.managed_namespaces", str)


@cache
def addon_namespaces() -> frozenset[str]:
    """Returns the default namespaces of the add-ons that a cluster depends on."""
    return frozenset(namespace for system in systems() for namespace in system.namespaces)


@cache
def _managed() -> tuple[frozenset[str], tuple[str, ...]]:
    """Returns the names and the prefixes in `MANAGED_NAMESPACES`."""
    prefixes = tuple(name[:-1] for name in MANAGED_NAMESPACES if name.endswith("*"))
    return frozenset(MANAGED_NAMESPACES), prefixes


def is_managed(namespace: str) -> bool:
    """Whether a cloud provider or distribution manages a namespace and its contents, and reverts changes by users."""
    names, prefixes = _managed()
    return namespace in names or namespace.startswith(prefixes)


@cache
def is_add_on(namespace: str) -> bool:
    """Returns whether a shared add-on usually has a namespace of this name."""
    return any(
        fnmatchcase(namespace, pattern)
        for pattern in (*COMMON_ADD_ON_NAMESPACES, *ADD_ON_NAMESPACES)
    )


def has_own_name(namespace: str) -> bool:
    """Whether it is named like those of a run, of `k8sha install` or of a read-only login. A tenant's can be too."""
    return namespace.partition("-")[0] == "k8sha"


def is_system(namespace: str) -> bool:
    """Whether a namespace belongs to the cluster itself: a fault there may stop the components that recovery needs."""
    return namespace.startswith("kube-") or namespace in addon_namespaces() or is_managed(namespace)
