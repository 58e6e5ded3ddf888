"""Recognizes the objects that Argo CD and Flux apply."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.objects import group_of
from pytest_k8sha.extension import DeploymentTool, annotations_of, labels_of, value_at

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.changes import ObjectsOfKind

_KUSTOMIZE = "kustomize.toolkit.fluxcd.io"


def _application(obj: Mapping[str, Any]) -> str:
    """The tracking id is ``APPLICATION:GROUP/KIND:NAMESPACE/NAME``. Argo CD ignores one that was copied from another
    object. Most charts set ``app.kubernetes.io/instance``, so that label counts only if Argo CD wrote to the object."""
    application, _, target = annotations_of(obj).get("argocd.argoproj.io/tracking-id", "").partition(":")
    if not (target.startswith(f"{group_of(obj)}/{obj['kind']}:") and target.endswith(f"/{obj['metadata']['name']}")):
        application = labels_of(obj).get("argocd.argoproj.io/instance", "")
    writers = (entry.get("manager") for entry in obj["metadata"].get("managedFields") or [])
    if not application and "argocd-controller" in writers:
        application = labels_of(obj).get("app.kubernetes.io/instance", "")
    return f"Argo CD Application {application}" if application else ""


def _sync_options(obj: Mapping[str, Any]) -> set[str]:
    return set(map(str.strip, annotations_of(obj).get("argocd.argoproj.io/sync-options", "").split(",")))


def _argo_replaces(manifest: Mapping[str, Any]) -> bool:
    """``Replace=true`` alone is an update."""
    is_exempt = manifest["kind"] in {"Namespace", "CustomResourceDefinition"}
    return {"Force=true", "Replace=true"} <= _sync_options(manifest) and not is_exempt


def _argo_forces(manifest: Mapping[str, Any], *_: object) -> bool:
    options = _sync_options(manifest)
    return "Force=true" in options and "ServerSideApply=true" not in options


def _flux_source(obj: Mapping[str, Any]) -> str:
    labels = labels_of(obj)
    is_paused = (labels | annotations_of(obj)).get("kustomize.toolkit.fluxcd.io/reconcile") == "disabled"
    for controller, kind in (("helm", "HelmRelease"), ("kustomize", "Kustomization")):
        name, namespace = (labels.get(f"{controller}.toolkit.fluxcd.io/{key}") for key in ("name", "namespace"))
        if name and namespace and not (is_paused and kind == "Kustomization"):
            return f"Flux {kind} {namespace}/{name}"
    return ""


def _flux_patch_field(obj: Mapping[str, Any]) -> str:
    is_helm = "helm.toolkit.fluxcd.io/name" in labels_of(obj)
    return "spec.postRenderers[].kustomize.patches" if is_helm else "spec.patches"


def _flux_keeps(obj: Mapping[str, Any]) -> bool:
    metadata = labels_of(obj) | annotations_of(obj)
    if "helm.toolkit.fluxcd.io/name" in metadata:  # the CRDs in a chart's crds/ are not part of its release
        return obj["kind"] == "CustomResourceDefinition" and "meta.helm.sh/release-name" not in metadata
    return any(metadata.get(f"kustomize.toolkit.fluxcd.io/{key}") == "disabled" for key in ("prune", "reconcile"))


def _flux_forces(manifest: Mapping[str, Any], live: Mapping[str, Any], objects: ObjectsOfKind) -> bool:
    if "helm.toolkit.fluxcd.io/name" in labels_of(live):  # that controller ignores the annotation
        return False
    marks = (read(obj).get(f"{_KUSTOMIZE}/force") for obj in (manifest, live) for read in (labels_of, annotations_of))
    return any(str(mark).lower() == "enabled" for mark in marks) or any(
        value_at(obj, "spec.force") is True
        and all(labels_of(live).get(f"{_KUSTOMIZE}/{key}") == obj["metadata"][key] for key in ("namespace", "name"))
        for obj in objects(_KUSTOMIZE, "Kustomization")
    )


DEPLOYMENT_TOOLS = [
    DeploymentTool(
        _application,
        reconciles=True,
        keeps=lambda obj: "Prune=false" in _sync_options(obj),
        is_hook=lambda obj: "argocd.argoproj.io/hook" in annotations_of(obj),
        always_recreates=_argo_replaces,
        recreates_if_invalid=_argo_forces,
        patch_field=lambda _: "spec.source.kustomize.patches, if the source has a kustomization.yaml",
    ),
    DeploymentTool(
        _flux_source,
        reconciles=True,
        keeps=_flux_keeps,
        recreates_if_invalid=_flux_forces,
        patch_field=_flux_patch_field,
    ),
]
