"""Reads what a folder of a repository deploys: from its rendering, or else from its files."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.objects import Object, annotations_of
from pytest_k8sha.core.kubernetes.patches import merge
from pytest_k8sha.lint.sources import renderers, roots
from pytest_k8sha.lint.sources.unrendered import (
    CHART,
    is_remote,
    joined,
    kustomization_in,
    mapping_in,
    parsed,
    real_path,
    text_of,
)
from pytest_k8sha.systems.gitops.first_sync.model import CRD, RemotePackage, Resource

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.lint.sources.renderers import Release
    from pytest_k8sha.lint.sources.unrendered import Package


@dataclass
class Content:
    """What a folder deploys. ``inputs`` has the real paths of its files."""

    resources: list[Resource] = field(default_factory=list)
    packages: list[RemotePackage] = field(default_factory=list)
    inputs: set[Path] = field(default_factory=set)


def resources_in(text: str, files: Iterable[Path], namespace: str = "") -> list[Resource]:
    """Returns the objects of a text that comes from some files."""
    origins = tuple(files)
    resources = []
    for document in parsed(text)[0]:
        data = document.root.plain() if document.root.entries else {}
        objects = data.get("items") if data.get("kind") == "List" else [data]
        for obj in objects or ():
            if obj.get("kind") and isinstance(obj.get("metadata"), dict):
                resources.append(Resource(obj, namespace, files=origins))
    return resources


def merged_values(layers: Iterable[Mapping[str, Any] | str], folder: Path) -> Object:
    """Merges the values of a chart. A string is the name of a file."""
    values: Object = {}
    for layer in layers:
        data = mapping_in(text_of(joined(folder, layer))) if isinstance(layer, str) else dict(layer)
        values = merge(values, data)
    return values


def remote_source(address: str) -> RemotePackage:
    """Returns the package at a URL. Its name has no host, credentials or query."""
    path = re.sub(r"^(\S*://)?(\S*@)?[^/:]*[/:]|\.git\b", "", address.partition("?")[0])
    return RemotePackage(path.strip("/."), is_chart=False)


class Folders:
    """Reads folders, and renders only those that the linter has not."""

    def __init__(self, renderings: Sequence[roots.Rendering]) -> None:
        self._outcomes = {}
        for rendering in renderings:
            if rendering.output:
                self._outcomes[_identity(rendering.package, rendering.release)] = (
                    rendering.output.result()
                )

    def deployed_by(self, release: Release, folder: Path, *, skips_crds: bool = False) -> Content:
        package, completed = roots.package_of(folder, release)
        return self.content(package, completed, skips_crds=skips_crds)

    def content(self, package: Package, release: Release, *, skips_crds: bool = False) -> Content:
        content = Content(inputs=package.inputs)
        is_chart = package.file.name == CHART
        text = self._rendered(package, release)
        if text is not None:
            files = (
                sorted(package.folder.glob("templates/**/*.yaml"))
                if is_chart
                else package.manifests
            )
            content.resources = resources_in(
                roots.substituted(text, release), files, release.namespace
            )
        elif is_chart:
            content.packages += _unrendered_chart(package, release, skips_crds=skips_crds)
        else:
            own = ["."] if kustomization_in(package.folder) else []
            fields = {"resources": own, **release.overlay}
            _UnrenderedKustomization(package, release, content).read(package.folder, fields)

        if is_chart and not skips_crds:
            content.resources += _chart_crds(package.folder)
        return content

    def _rendered(self, package: Package, release: Release) -> str | None:
        """Returns the rendered manifests; None if the package cannot be rendered, or need not be."""
        if package.obstacle or not package.needs_rendering:
            return None

        identity = _identity(package, release)
        if identity not in self._outcomes:
            self._outcomes[identity] = renderers.attempt(package, package.folder, release)
        outcome = self._outcomes[identity]
        return None if outcome.reason else outcome.text


def _identity(package: Package, release: Release) -> tuple[Path, str]:
    """Returns what determines the output of the renderer."""
    if package.file.name == CHART:
        return real_path(package.file), repr((release.name, release.namespace, release.values))
    return real_path(package.file), repr(release.overlay)


def _chart_crds(folder: Path) -> Iterator[Resource]:
    for file in sorted([*folder.glob("crds/**/*"), *folder.glob("charts/*/crds/**/*")]):
        for resource in resources_in(text_of(file), [file]):
            if resource.obj["kind"] == CRD:
                resource.is_chart_crd = True
                yield resource


def _unrendered_chart(
    package: Package, release: Release, *, skips_crds: bool
) -> Iterator[RemotePackage]:
    """Yields the dependencies of a chart, or the chart itself if it has none."""
    values = merged_values(["values.yaml", *release.values], package.folder)
    dependencies = mapping_in(text_of(package.file)).get("dependencies") or ()
    charts = [
        (each["name"], values.get(each.get("alias") or each["name"]) or {}) for each in dependencies
    ]
    for name, own_values in charts or [(package.chart_name, values)]:
        if own_values.get("enabled") is not False:
            yield RemotePackage(
                str(name),
                own_values,
                release.namespace,
                has_other_values=bool(release.obstacle),
                skips_crds=skips_crds,
            )


@dataclass
class _UnrenderedKustomization:
    """Reads the files of a kustomization that has remote parts. An object that a patch may change gets a doubt."""

    package: Package
    release: Release
    content: Content

    def read(
        self, folder: Path, fields: Object, namespace: str = "", above: tuple[Path, ...] = ()
    ) -> None:
        """Adds what the fields of a kustomization list. ``above`` has the kustomizations that include it."""
        namespace = namespace or str(fields.get("namespace") or "")
        first = len(self.content.resources)
        for key in ("resources", "bases", "components"):
            for name in fields.get(key) or ():
                self._include(folder, name, namespace, above)

        for kind, key in (("ConfigMap", "configMapGenerator"), ("Secret", "secretGenerator")):
            for generator in fields.get(key) or ():
                metadata = {
                    "name": generator["name"],
                    "namespace": namespace or generator.get("namespace"),
                }
                metadata["annotations"] = (
                    generator.get("options") or fields.get("generatorOptions") or {}
                ).get("annotations")
                obj = {"apiVersion": "v1", "kind": kind, "metadata": metadata}
                self.content.resources.append(Resource(obj, self.release.namespace))

        for chart in fields.get("helmCharts") or ():
            layers = [chart.get("valuesFile") or {}, chart.get("valuesInline") or {}]
            values = merged_values([*layers, *(chart.get("additionalValuesFiles") or ())], folder)
            target = str(chart.get("namespace") or namespace or self.release.namespace)
            package = RemotePackage(
                str(chart["name"]), values, target, skips_crds=not chart.get("includeCRDs")
            )
            self.content.packages.append(package)

        common = fields.get("commonAnnotations") or {}
        for resource in self.content.resources[first:]:
            resource.obj["metadata"]["annotations"] = annotations_of(resource.obj) | common

    def _include(self, folder: Path, name: str, namespace: str, above: tuple[Path, ...]) -> None:
        if is_remote(name):
            self.content.packages.append(remote_source(name))
            return

        path = joined(folder, name)
        file = kustomization_in(path)
        if file and real_path(file) not in above:
            self.read(path, mapping_in(text_of(file)), namespace, (*above, real_path(file)))
            return

        text = roots.substituted(text_of(path), self.release)
        for resource in resources_in(text, [path], self.release.namespace):
            if namespace:
                field_name = "name" if resource.obj["kind"] == "Namespace" else "namespace"
                resource.obj["metadata"][field_name] = namespace
            if path not in self.package.unchanged:
                resource.doubt = f"{self.package.file} was not rendered, and may change {path.name}"
            self.content.resources.append(resource)
