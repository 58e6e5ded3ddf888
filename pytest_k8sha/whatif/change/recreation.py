"""Decides whether a deployment tool deletes an object and creates it again, instead of updating it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.kube.objects import annotations_of, labels_of, value_at
from pytest_k8sha.whatif.change.pruning import is_hook

if TYPE_CHECKING:
    from pytest_k8sha.kube.resources import Object
    from pytest_k8sha.providers.twin.snapshot import ClusterSnapshot

_KUSTOMIZE = "kustomize.toolkit.fluxcd.io"


def always(manifest: Object) -> bool:
    """Whether every change recreates the object. ``Replace=true`` alone is an update."""
    is_exempt = manifest["kind"] in {"Namespace", "CustomResourceDefinition"}
    return {"Force=true", "Replace=true"} <= _sync_options(manifest) and not is_exempt


def if_invalid(manifest: Object, live: Object, source: ClusterSnapshot) -> bool:
    """Whether the object is recreated if the API server rejects the update as invalid."""
    options = _sync_options(manifest)
    if is_hook(manifest) or always(manifest) or ("Force=true" in options and "ServerSideApply=true" not in options):
        return True
    if "helm.toolkit.fluxcd.io/name" in labels_of(live):  # that controller ignores the annotation
        return False
    marks = (read(obj).get(f"{_KUSTOMIZE}/force") for obj in (manifest, live) for read in (labels_of, annotations_of))
    return any(str(mark).lower() == "enabled" for mark in marks) or any(
        value_at(obj, "spec.force") is True
        and all(labels_of(live).get(f"{_KUSTOMIZE}/{key}") == obj["metadata"][key] for key in ("namespace", "name"))
        for obj in source.of_kind(_KUSTOMIZE, "Kustomization")
    )


def _sync_options(manifest: Object) -> set[str]:
    return set(map(str.strip, annotations_of(manifest).get("argocd.argoproj.io/sync-options", "").split(",")))
