"""Tells a mistake in a selector from a selector for pods that another chart or repository deploys."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from difflib import get_close_matches
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import labels_of

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.lint.manifest_set import ManifestSet
    from pytest_k8sha.lint.sources.manifest import Manifest

CODES = frozenset({"selects-no-pod", "selects-no-pods"})
"""The cause codes of the findings about a selector that matches no pod."""

_SUFFIX = re.compile(r"-(svc|service|headless|pdb|budget|policy|netpol|deployment|deploy|app)$")
_MAX_COMPARED = 200
"""Limits the pod templates of a namespace that are compared with a selector."""


def with_severity(finding: Finding, manifest: Manifest, applied: ManifestSet) -> Finding:
    """Returns the finding about a selector that matches nothing, with its severity.

    It stays an error only if a workload has the name of its object, or nearly has its labels. Otherwise it is a
    warning, because another chart or repository may deploy its pods.
    """
    wanted = _wanted_labels(manifest)
    name = _without_suffix(manifest.name)
    for other_name, labels in _names_and_labels(applied, manifest.namespace):
        if _without_suffix(other_name) == name or _nearly_has(labels, wanted):
            return finding

    message = f"{finding.seen}; its pods may be deployed from elsewhere"
    return replace(finding, severity="warning", seen=message)


def _wanted_labels(manifest: Manifest) -> dict[str, str]:
    """Returns labels that the object's selector asks for. Unlike `required_labels`, this includes a key with several
    allowed values: the first stands for them."""
    spec = manifest.data["spec"]
    selector = spec.get("podSelector") or spec.get("selector") or {}
    if manifest.kind == "Service":
        return dict(selector)

    labels = dict(selector.get("matchLabels") or {})
    for term in selector.get("matchExpressions") or ():
        if term["operator"] == "In" and term.get("values"):
            labels[term["key"]] = term["values"][0]
    return labels


def _names_and_labels(applied: ManifestSet, namespace: str) -> list[tuple[str, Mapping[str, str]]]:
    """Returns the name and the pod labels of the workloads and the other pods of a namespace."""
    indexes = applied.inventory.indexes
    result: list[tuple[str, Mapping[str, str]]] = []
    for workload in indexes.workloads[namespace][:_MAX_COMPARED]:
        result.append((workload.name, workload.labels))
    for pod in indexes.pods[namespace][:_MAX_COMPARED]:
        result.append((pod["metadata"]["name"], labels_of(pod)))
    return result


def _nearly_has(labels: Mapping[str, str], wanted: Mapping[str, str]) -> bool:
    """Whether some value is there, perhaps misspelt or under another key, and no key has a quite different value."""
    for key, value in wanted.items():
        if key in labels and not _is_close(value, labels[key]):
            return False

    return any(_is_close(value, other) for value in wanted.values() for other in labels.values())


def _is_close(value: str, other: str) -> bool:
    value = _without_suffix(value.lower())
    other = _without_suffix(other.lower())
    return bool(get_close_matches(value, [other], cutoff=0.75))


def _without_suffix(name: str) -> str:
    return _SUFFIX.sub("", name)
