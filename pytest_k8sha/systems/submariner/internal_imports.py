"""Recognizes the ServiceImports that Submariner keeps for itself."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Any

from pytest_k8sha.extension import annotations_of, labels_of

SOURCE = ("lighthouse.submariner.io/sourceNamespace", "multicluster.kubernetes.io/service-name")
"""The labels or annotations that name the source Service (namespace and name) on Submariner's internal imports, which
no pod uses (submariner-io/lighthouse, pkg/agent/controller)."""


def internal_imports(
    imports: Mapping[str, Mapping[str, Any]], services: Collection[str]
) -> Iterator[str]:
    """Yields the copies that Submariner keeps in its own namespaces: NAME-NAMESPACE-CLUSTER for each export, and
    NAME-NAMESPACE for the broker."""
    prefixes = set()
    for key in services:
        home, name = key.split("/")
        prefixes.add((home, f"{name}-{home}-"))

    for key, service_import in imports.items():
        namespace, name = key.split("/")
        is_named_as_copy = any(
            namespace != home and f"{name}-".startswith(prefix) for home, prefix in prefixes
        )
        markers = {**annotations_of(service_import), **labels_of(service_import)}
        source = "/".join(markers.get(marker, "") for marker in SOURCE)
        has_other_source = source not in {"/", key}
        if is_named_as_copy or has_other_source:
            yield key
