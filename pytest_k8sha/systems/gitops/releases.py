"""What the releases of Flux and Argo CD deploy from the repository that they are in."""

from __future__ import annotations

import posixpath
from typing import Any

from pytest_k8sha.core.yaml_io import tree
from pytest_k8sha.extension import ReleaseKind
from pytest_k8sha.lint.sources.renderers import LocalReleaseKind, Objects, Release

BOOTSTRAP = "flux-system"
"""The GitRepository that ``flux bootstrap`` creates for the repository itself."""


def of_kustomization(obj: dict[str, Any], objects: Objects) -> Release:
    """Returns what a Kustomization of Flux deploys, with the variables that it substitutes."""
    spec = obj["spec"]
    variables = None
    namespace = str(spec.get("targetNamespace") or "")
    overlay = _overlay({**spec, "namespace": namespace}, "images")
    post_build = spec.get("postBuild")
    if post_build:
        references = post_build.get("substituteFrom") or []
        layers = [
            *(_data(reference, objects) for reference in references),
            post_build.get("substitute") or {},
        ]
        variables = {name: str(value) for layer in layers for name, value in layer.items()}

    path = _path(spec["sourceRef"], spec.get("path") or ".", objects)
    return Release(path, namespace, overlay=overlay, variables=variables)


def of_helm_release(obj: dict[str, Any], objects: Objects) -> Release:
    """Returns what a HelmRelease deploys. It has a path only if its chart is in this repository."""
    spec = obj["spec"]
    name = obj["metadata"]["name"]
    namespace = str(spec.get("targetNamespace") or obj["metadata"]["namespace"])
    chart = (spec.get("chart") or {}).get("spec") or {}
    path = _path(chart["sourceRef"], chart["chart"], objects) if chart else None
    if path is None:
        return Release(namespace=namespace)

    values: list[Any] = [posixpath.relpath(file, path) for file in chart.get("valuesFiles") or []]
    optional_files = tuple(values) if chart.get("ignoreMissingValuesFiles") else ()

    obstacle = "its HelmRelease has postRenderers" if spec.get("postRenderers") else ""
    for reference in spec.get("valuesFrom") or []:
        text = _data(reference, objects).get(reference.get("valuesKey", "values.yaml"))
        if text is None or reference.get("targetPath"):
            obstacle = "its HelmRelease has values that are not in the files"
        values += _parse_values(text)
    values.append(dict(spec.get("values") or {}))

    if spec.get("releaseName"):
        name = spec["releaseName"]
    elif spec.get("targetNamespace"):
        name = f"{namespace}-{name}"

    return Release(
        path, namespace, str(name), values=values, obstacle=obstacle, optional_files=optional_files
    )


def _parse_values(text: str | None) -> list[Any]:
    """Returns the Helm values in each YAML document of a text that has any."""
    documents = tree.parse(text or "")[0]
    return [document.root.plain() for document in documents if document.root.entries]


def _application(obj: dict[str, Any], _: Objects) -> Release:
    """Returns what an Application deploys. Only follows a single source with options that `Release` has."""
    source = obj["spec"].get("source") or {}
    release = of_source(obj, source)

    options = {
        name for tool in ("helm", "kustomize", "directory") for name in source.get(tool) or {}
    }
    supported = {"releaseName", "valueFiles", "values", "valuesObject", "recurse", *release.overlay}
    if release.path == "." or "plugin" in source or options - supported:
        return Release(namespace=release.namespace)
    return release


def of_source(obj: dict[str, Any], source: dict[str, Any]) -> Release:
    """Returns what one source of an Application deploys, without the options that `Release` does not have."""
    namespace = str(obj["spec"]["destination"].get("namespace") or "")
    helm = source.get("helm") or {}
    directory = source.get("directory") or {}
    overlay = _overlay(source.get("kustomize") or {}, "replicas")
    path = posixpath.normpath(source.get("path") or ".")

    inline = _parse_values(helm.get("values"))
    if "valuesObject" in helm:
        inline = [dict(helm["valuesObject"])]

    values = [*map(str, helm.get("valueFiles") or []), *inline]
    name = str(helm.get("releaseName") or obj["metadata"]["name"])
    is_recursive = bool(directory.get("recurse"))
    return Release(
        path, namespace, name, overlay, values, recursive=is_recursive, builds_folders=False
    )


def _overlay(spec: dict[str, Any], other: str) -> dict[str, Any]:
    """Returns the kustomize settings of a spec. ``other`` is one more key, which only this tool's spec supports."""
    overlay = {
        key: spec[key]
        for key in ("namespace", "namePrefix", "nameSuffix", "patches", other)
        if spec.get(key)
    }
    return overlay | (
        {"components": [*map(str, spec["components"])]} if spec.get("components") else {}
    )


def _data(reference: dict[str, Any], objects: Objects) -> dict[str, Any]:
    """Returns the data of a ConfigMap. Secrets are never read."""
    config_map = (
        _object("ConfigMap", reference["name"], objects) if reference["kind"] == "ConfigMap" else {}
    )
    return config_map.get("data") or {}


def _object(kind: str, name: str, objects: Objects) -> dict[str, Any]:
    return next((obj for obj in objects(kind) if obj["metadata"]["name"] == name), {})


def _path(reference: dict[str, Any], path: str, objects: Objects) -> str | None:
    """Returns the path in this repository of a path in a source; None if the source is known to be another one."""
    path = posixpath.normpath(f"./{path}")
    name = reference["name"]
    if reference["kind"] == "ExternalArtifact":
        origin = _origin_in_artifact(name, path, objects)
        if origin is not None:
            return origin

    repositories = set()
    for each in (name, BOOTSTRAP):
        url = _object("GitRepository", each, objects).get("spec", {}).get("url")
        if url:
            # The host may be spelt for SSH or for HTTPS, so only the owner and the name are compared.
            parts = url.rstrip("/").removesuffix(".git").split("/")
            repositories.add(tuple(parts[-2:]))

    is_local = name == BOOTSTRAP or (path != "." and len(repositories) < 2)
    if reference["kind"] == "GitRepository" and is_local:
        return path
    return None


def _origin_in_artifact(name: str, path: str, objects: Objects) -> str | None:
    """Returns from where an ArtifactGenerator copies a path into the artifact ``name``; None if none does."""
    artifacts = []
    for generator in objects("ArtifactGenerator"):
        artifacts += generator["spec"]["artifacts"]

    for artifact in artifacts:
        if artifact["name"] != name:
            continue

        for copy in artifact["copy"]:
            below = posixpath.relpath(path, copy["to"].partition("/")[2] or ".")
            if not below.startswith(".."):
                return posixpath.join(copy["from"].partition("/")[2].rstrip("*"), below)
    return None


RELEASE_KINDS = [
    LocalReleaseKind("helm.toolkit.fluxcd.io", "HelmRelease", of_helm_release),
    LocalReleaseKind("kustomize.toolkit.fluxcd.io", "Kustomization", of_kustomization),
    LocalReleaseKind("argoproj.io", "Application", _application),
    ReleaseKind("argoproj.io", "ApplicationSet"),
]
