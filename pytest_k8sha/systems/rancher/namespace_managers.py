"""Finds the Rancher project of a namespace (``pkg/controllers/managementagent/nslabels/labels.go`` of Rancher)."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from pytest_k8sha.extension import NamespaceManager
from pytest_k8sha.models.tenants.discovery.namespace_owners import Owner

NAME = "Rancher"
PROJECT = "field.cattle.io/projectId"
"""The label has the value ``PROJECT``, the annotation ``CLUSTER:PROJECT``."""
SYSTEM_ANNOTATION = "management.cattle.io/system-namespace"


def _owners(namespaces: Sequence[Mapping[str, Any]]) -> Iterator[tuple[str, Owner]]:
    for meta in namespaces:
        labels = meta.get("labels") or {}
        annotations = meta.get("annotations") or {}
        project = str(annotations.get(PROJECT) or labels.get(PROJECT) or "").rpartition(":")[2]
        if project:
            yield meta["name"], Owner(project, f"Rancher's project {project}", NAME)


def _is_system(meta: Mapping[str, Any]) -> bool:
    return (meta.get("annotations") or {}).get(SYSTEM_ANNOTATION) == "true"


NAMESPACE_MANAGERS = [
    NamespaceManager(
        _owners, controls_label=lambda key: key == PROJECT, is_system=_is_system, priority=10
    )
]
