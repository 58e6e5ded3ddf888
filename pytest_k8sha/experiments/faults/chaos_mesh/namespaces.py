"""Changes the namespaces in which a Chaos Mesh manifest selects pods."""

from __future__ import annotations

import copy
from collections.abc import Callable
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import parts, started_object

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_NAMESPACE_FIELD = "metadata.namespace"


def map_namespaces(manifest: Object, rename: Callable[[str], str]) -> Object:
    """Implements `ManifestFormat.map_namespaces`, also for the experiments in a Schedule or a Workflow."""
    changed = copy.deepcopy(manifest)
    own_namespace = (changed.get("metadata") or {}).get("namespace") or ""

    # A Schedule can start a Workflow, which has experiments of its own.
    started = started_object(changed) if changed.get("kind") == "Schedule" else None
    for part in parts(started or changed):
        for side in filter(None, (part.spec, part.far)):
            side["selector"] = _map_selector(side.get("selector") or {}, own_namespace, rename)
    return changed


def _map_selector(selector: Object, own_namespace: str, rename: Callable[[str], str]) -> Object:
    if selector.get("pods"):  # overrides every other filter
        pods = {rename(namespace): names for namespace, names in selector["pods"].items()}
        return {**selector, "namespaces": list(pods), "pods": pods}

    namespaces = selector.get("namespaces") or [own_namespace]
    mapped = {**selector, "namespaces": [rename(namespace) for namespace in namespaces]}

    fields = selector.get("fieldSelectors") or {}
    if _NAMESPACE_FIELD in fields:
        mapped["fieldSelectors"] = {**fields, _NAMESPACE_FIELD: rename(fields[_NAMESPACE_FIELD])}
    return mapped
