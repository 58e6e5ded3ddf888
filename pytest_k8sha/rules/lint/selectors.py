"""Tells a mistake in a selector from a selector for pods that another chart or repository deploys."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from difflib import get_close_matches
from typing import TYPE_CHECKING

from pytest_k8sha.rules.workloads.objects import labels_of

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.rules.lint.manifest_set import ManifestSet
    from pytest_k8sha.rules.lint.objects import Manifest

CODES = frozenset({"selects-no-pod", "selects-no-pods"})
_SUFFIX = re.compile(r"-(svc|service|headless|pdb|budget|policy|netpol|deployment|deploy|app)$")
_COMPARED = 200
"""Limits the pod templates of a namespace that are compared with a selector."""


def rated(finding: Finding, manifest: Manifest, applied: ManifestSet) -> Finding:
    """A selector that matches nothing stays an error only if a workload has the name of its object, or nearly has its
    labels. Otherwise it is a warning."""
    spec, indexes = manifest.data["spec"], applied.inventory.indexes
    selector = spec.get("podSelector") or spec.get("selector") or {}
    required = dict(selector if manifest.kind == "Service" else selector.get("matchLabels") or {})
    for term in () if manifest.kind == "Service" else selector.get("matchExpressions") or ():
        required |= {term["key"]: term["values"][0]} if term["operator"] == "In" and term.get("values") else {}
    pods = [(workload.name, workload.labels) for workload in indexes.workloads[manifest.namespace][:_COMPARED]]
    pods += [(pod["metadata"]["name"], labels_of(pod)) for pod in indexes.pods[manifest.namespace][:_COMPARED]]
    name = _SUFFIX.sub("", manifest.name)
    if any(_SUFFIX.sub("", other) == name or _nearly_has(labels, required) for other, labels in pods):
        return finding
    return replace(finding, severity="warning", seen=f"{finding.seen}; its pods may be deployed from elsewhere")


def _nearly_has(labels: Mapping[str, str], required: Mapping[str, str]) -> bool:
    """Whether some value is there, perhaps misspelt or under another key, and no key has a quite different value."""
    if any(key in labels and not _is_close(value, labels[key]) for key, value in required.items()):
        return False
    return any(_is_close(value, other) for value in required.values() for other in labels.values())


def _is_close(value: str, other: str) -> bool:
    return bool(get_close_matches(_SUFFIX.sub("", value.lower()), [_SUFFIX.sub("", other.lower())], cutoff=0.75))
