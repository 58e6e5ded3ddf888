"""Recognizes the objects that Argo CD and Flux apply, and predicts what each tool does with a change.

Both take options from an object's annotations, and from the Application or Kustomization that owns
it. `_argo_options` and `_flux_options` copy the owner's options into the annotations of a manifest,
so that the other functions need to read only those.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.extension import DeploymentTool, annotations_of, labels_of, name_of, value_at

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.changes import ObjectsOfKind

_KUSTOMIZE = "kustomize.toolkit.fluxcd.io"
_SYNC_OPTIONS = "argocd.argoproj.io/sync-options"
_FLUX_IGNORES = ("reconcile=disabled", "ssa=ignore")
_ARGO_PATCH_FIELD = (
    "spec.source.kustomize.patches, or to that field in the template of its ApplicationSet. With spec.sources, use the "
    "entry that has the object. If the source has no kustomization.yaml, change its manifests or values instead"
)


def _annotated(obj: Mapping[str, Any], key: str, value: str) -> Mapping[str, Any]:
    annotations = {**annotations_of(obj), key: value}
    return {**obj, "metadata": {**obj["metadata"], "annotations": annotations}}


def _application(obj: Mapping[str, Any]) -> str:
    """Names the Application that manages an object; empty if there is none.

    The tracking id is ``APPLICATION:GROUP/KIND:NAMESPACE/NAME``. Argo CD ignores one that was
    copied from another object. Most charts set ``app.kubernetes.io/instance``, so that label counts
    only if Argo CD wrote to the object.
    """
    tracking_id = annotations_of(obj).get("argocd.argoproj.io/tracking-id", "")
    application, _, target = tracking_id.partition(":")
    has_own_kind = target.startswith(f"{group_of(obj)}/{obj['kind']}:")
    if not (has_own_kind and target.endswith(f"/{name_of(obj)}")):
        application = labels_of(obj).get("argocd.argoproj.io/instance", "")
    if not application and _argo_wrote(obj):
        application = labels_of(obj).get("app.kubernetes.io/instance", "")
    if not application:
        return ""

    return f"Argo CD Application {application}"


def _argo_wrote(obj: Mapping[str, Any]) -> bool:
    entries = obj["metadata"].get("managedFields") or []
    return any(entry.get("manager") == "argocd-controller" for entry in entries)


def _sync_options(obj: Mapping[str, Any]) -> set[str]:
    return set(map(str.strip, annotations_of(obj).get(_SYNC_OPTIONS, "").split(",")))


def _argo_options(
    manifest: Mapping[str, Any], live: Mapping[str, Any], objects: ObjectsOfKind
) -> Mapping[str, Any]:
    """Returns the manifest with all sync options that apply to it, including those of its Application."""
    options = _sync_options(manifest) | _sync_options(live)
    name = _application(live).rpartition(" ")[2]
    for application in objects("argoproj.io", "Application"):
        qualified_name = f"{application['metadata'].get('namespace')}_{name_of(application)}"
        if name in {name_of(application), qualified_name}:
            options |= _inherited_options(application, options)

    if name and _argo_hook(manifest) and _is_deleted_first(manifest):
        options = {"Force=true", "Replace=true"}
    return _annotated(manifest, _SYNC_OPTIONS, ",".join(options))


def _inherited_options(application: Mapping[str, Any], own: set[str]) -> set[str]:
    """Returns what an object with its ``own`` options gets from its Application, which cannot set ``Force``."""
    policy = value_at(application, "spec.syncPolicy") or {}
    inherited = set(policy.get("syncOptions") or ()) - {"Force=true"}
    if any(option.startswith("Prune=") for option in own):
        inherited.discard("Prune=false")

    automated = policy.get("automated")
    is_automated = automated is not None and automated.get("enabled") is not False
    if is_automated and not value_at(automated, "prune"):
        inherited.add("Prune=false")
    return inherited


def _is_deleted_first(hook: Mapping[str, Any]) -> bool:
    """Whether each sync deletes a hook before it creates it, which is the default."""
    tools = ("argocd.argoproj.io", "helm.sh")
    policies = [annotations_of(hook).get(f"{tool}/hook-delete-policy") for tool in tools]
    # Argo CD writes BeforeHookCreation, and Helm before-hook-creation.
    normalized = str(policies).lower().replace("-", "")
    return not any(policies) or "beforehookcreation" in normalized


def _argo_skips(manifest: Mapping[str, Any], *_: object) -> bool:
    return annotations_of(manifest).get("argocd.argoproj.io/hook") == "Skip"


def _argo_hook(obj: Mapping[str, Any]) -> bool:
    annotations = annotations_of(obj)
    is_hook = "argocd.argoproj.io/hook" in annotations or "helm.sh/hook" in annotations
    return is_hook and not _argo_skips(obj)


def _argo_keeps(obj: Mapping[str, Any]) -> bool:
    """Returns whether Argo CD keeps an object that was removed from Git.

    Argo CD does not track the CRDs that it applies, and so never prunes them.
    """
    is_untracked = (
        obj["kind"] == "CustomResourceDefinition" and _argo_wrote(obj) and not _application(obj)
    )
    return is_untracked or "Prune=false" in _sync_options(obj)


def _argo_replaces(manifest: Mapping[str, Any]) -> bool:
    """Returns whether each sync deletes the object and creates it again.

    ``Replace=true`` alone is an update.
    """
    is_exempt = manifest["kind"] in {"Namespace", "CustomResourceDefinition"}
    return {"Force=true", "Replace=true"} <= _sync_options(manifest) and not is_exempt


def _argo_replaces_unchanged(obj: Mapping[str, Any]) -> bool:
    return _argo_replaces(obj) and "ApplyOutOfSyncOnly=true" not in _sync_options(obj)


def _argo_forces(manifest: Mapping[str, Any], *_: object) -> bool:
    """Returns whether Argo CD recreates the object when the API server rejects an update."""
    options = _sync_options(manifest)
    return "Force=true" in options and "ServerSideApply=true" not in options


def _flux_has(obj: Mapping[str, Any], *settings: str) -> bool:
    """Whether a label or an annotation is one of the settings, such as ``prune=disabled``. Case does not matter."""
    pairs = [*labels_of(obj).items(), *annotations_of(obj).items()]
    entries = {f"{key}={value}".lower() for key, value in pairs}
    return any(f"{_KUSTOMIZE}/{setting}" in entries for setting in settings)


def flux_ignores(manifest: Mapping[str, Any]) -> bool:
    """Whether a Kustomization never applies a manifest."""
    return _flux_has(manifest, *_FLUX_IGNORES)


def _flux_source(obj: Mapping[str, Any]) -> str:
    """Names the HelmRelease or Kustomization that manages an object; empty if there is none."""
    labels = labels_of(obj)
    is_paused = _flux_has(obj, "reconcile=disabled")
    for controller, kind in (("helm", "HelmRelease"), ("kustomize", "Kustomization")):
        name = labels.get(f"{controller}.toolkit.fluxcd.io/name")
        namespace = labels.get(f"{controller}.toolkit.fluxcd.io/namespace")
        if name and namespace and not (is_paused and kind == "Kustomization"):
            return f"Flux {kind} {namespace}/{name}"
    return ""


def _flux_patch_field(obj: Mapping[str, Any]) -> str:
    if _is_helm(obj):
        return "spec.postRenderers[].kustomize.patches"
    return "spec.patches"


def _is_helm(obj: Mapping[str, Any]) -> bool:
    """Returns whether a HelmRelease manages the object.

    helm-controller ignores the annotations of kustomize-controller.
    """
    return "helm.toolkit.fluxcd.io/name" in labels_of(obj)


def _flux_keeps(obj: Mapping[str, Any]) -> bool:
    """Returns whether Flux keeps an object that was removed from Git."""
    if _is_helm(obj):  # the CRDs in a chart's crds/ are not part of its release
        is_crd = obj["kind"] == "CustomResourceDefinition"
        return is_crd and "meta.helm.sh/release-name" not in annotations_of(obj)
    return _flux_has(obj, "prune=disabled", *_FLUX_IGNORES)


def _flux_skips(manifest: Mapping[str, Any], live: Mapping[str, Any]) -> bool:
    is_ignored = flux_ignores(manifest) or flux_ignores(live)
    return (is_ignored or _flux_has(manifest, "ssa=ifnotpresent")) and not _is_helm(live)


def _flux_options(
    manifest: Mapping[str, Any], live: Mapping[str, Any], objects: ObjectsOfKind
) -> Mapping[str, Any]:
    """Returns the manifest with the ``prune`` and ``force`` settings of its Kustomization as annotations."""
    labels = labels_of(live)
    owner = labels.get(f"{_KUSTOMIZE}/namespace"), labels.get(f"{_KUSTOMIZE}/name")
    for obj in objects(_KUSTOMIZE, "Kustomization"):
        if (obj["metadata"]["namespace"], name_of(obj)) != owner:
            continue
        if value_at(obj, "spec.prune") is False:
            manifest = _annotated(manifest, f"{_KUSTOMIZE}/prune", "disabled")
        if value_at(obj, "spec.force") is True:
            manifest = _annotated(manifest, f"{_KUSTOMIZE}/force", "enabled")
    return manifest


def _flux_forces(manifest: Mapping[str, Any], live: Mapping[str, Any], _: ObjectsOfKind) -> bool:
    return not _is_helm(live) and any(_flux_has(obj, "force=enabled") for obj in (manifest, live))


DEPLOYMENT_TOOLS = [
    DeploymentTool(
        _application,
        reconciles=True,
        keeps=_argo_keeps,
        is_hook=_argo_hook,
        always_recreates=_argo_replaces,
        recreates_if_invalid=_argo_forces,
        patch_field=lambda _: _ARGO_PATCH_FIELD,
        recreates_unchanged=_argo_replaces_unchanged,
        skips=_argo_skips,
        with_options=_argo_options,
    ),
    DeploymentTool(
        _flux_source,
        reconciles=True,
        keeps=_flux_keeps,
        is_hook=lambda obj: _is_helm(obj) and "helm.sh/hook" in annotations_of(obj),
        recreates_if_invalid=_flux_forces,
        patch_field=_flux_patch_field,
        skips=_flux_skips,
        with_options=_flux_options,
    ),
]
