"""Reads the installations of a repository: each set of syncs that is applied by hand, with all that it deploys."""

from __future__ import annotations

import os
import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from fnmatch import fnmatchcase
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import Object, value_at
from pytest_k8sha.lint.sources.roots import MAX_RELEASES, possible_tops
from pytest_k8sha.lint.sources.unrendered import (
    CHART,
    joined,
    kustomization_in,
    mapping_in,
    real_path,
    text_of,
)
from pytest_k8sha.systems.argo_cd.lint_rules import overrides_template
from pytest_k8sha.systems.gitops import releases
from pytest_k8sha.systems.gitops.first_sync import application_sets, flux
from pytest_k8sha.systems.gitops.first_sync.folders import (
    Content,
    Folders,
    merged_values,
    remote_source,
    resources_in,
)
from pytest_k8sha.systems.gitops.first_sync.model import (
    APPLICATION,
    APPLICATION_SET,
    HELM_RELEASE,
    KUSTOMIZATION,
    MALFORMED,
    SYNC_KINDS,
    Installation,
    Key,
    RemotePackage,
    Resource,
    Sync,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from pytest_k8sha.lint.sources.files import Text, Texts

UNEXPECTED_TYPE = "a field has an unexpected type, so the order of the first sync was not followed"
_HAS_SYNC = re.compile(r"(?:kustomize|helm)\.toolkit\.fluxcd\.io/v|argoproj\.io/v")


def read(texts: Texts, unknown: dict[str, str]) -> list[EntryPoint]:
    """Returns the entry points that no other one deploys. Adds what it cannot follow to ``unknown``, with the
    reason."""
    folders = Folders(texts.renderings)
    entries: list[EntryPoint] = []
    for folder, inputs, content in _candidates(texts, folders):
        if any(inputs <= entry.deployed for entry in entries):
            continue

        entry = EntryPoint(_tops(folder, texts.arguments), inputs, folders, unknown)
        try:
            entry.follow(content().resources)
        except MALFORMED:
            unknown[str(folder)] = UNEXPECTED_TYPE
            continue

        entries = [other for other in entries if not other.inputs <= entry.deployed]
        entries.append(entry)
    return [entry for entry in entries if entry.installation.syncs]


def _candidates(
    texts: Texts, folders: Folders
) -> Iterator[tuple[Path, set[Path], Callable[[], Content]]]:
    """Yields each package and each folder of plain files that has a sync, with its files and a function that reads
    it."""
    for rendering in texts.renderings:
        package = rendering.package
        text = rendering.text or "".join(map(text_of, package.manifests))
        if not _HAS_SYNC.search(text):
            continue

        if package.file == package.folder and rendering.release.path is None:
            yield (
                package.folder,
                package.inputs,
                partial(_plain, {file: text_of(file) for file in package.manifests}),
            )
        else:
            yield (
                package.folder,
                package.inputs,
                partial(folders.content, package, rendering.release),
            )

    plain: list[Text] = [text for text in texts.texts if not text.group]
    for folder, members in grouped((Path(text.path).parent, text) for text in plain).items():
        inputs = {real_path(Path(text.path)) for text in members if _HAS_SYNC.search(text.text)}
        if inputs:
            yield folder, inputs, partial(_plain, {Path(text.path): text.text for text in members})


def _plain(texts: dict[Path, str]) -> Content:
    return Content([each for file, text in texts.items() for each in resources_in(text, [file])])


def _tops(folder: Path, arguments: list[Path]) -> list[Path]:
    """Returns the folders from the root of the repository down to ``folder``, in its spelling."""
    real = real_path(folder)
    top = next(iter(possible_tops(folder, [Path.cwd(), *map(real_path, arguments)])), real)
    inside = [each for each in (real, *real.parents) if each.is_relative_to(top)]
    return [joined(folder, os.path.relpath(each, real)) for each in reversed(inside)]


class EntryPoint:
    """Manifests that are applied by hand, and the installation that results. ``deployed`` has the files of its
    syncs."""

    def __init__(
        self, tops: list[Path], inputs: set[Path], folders: Folders, unknown: dict[str, str]
    ) -> None:
        self.inputs = inputs
        self.top = tops[0]
        self.deployed: set[Path] = set()
        self.installation = Installation()

        self._tops = tops
        self._folders = folders
        self._unknown = unknown
        self._objects: dict[str, list[Object]] = defaultdict(list)
        self._by_key: dict[Key, Resource] = {}
        self._pending: list[Resource] = []
        self._own_repository = ""

    def follow(self, resources: list[Resource]) -> None:
        """Reads the syncs among the resources, and those that they deploy."""
        readers = {
            KUSTOMIZATION: self._read_kustomization,
            HELM_RELEASE: self._read_helm_release,
            APPLICATION: self._read_application,
            APPLICATION_SET: self._read_application_set,
        }
        self._register(resources)
        seen: set[tuple[Key, str]] = set()
        while self._pending:
            # A HelmRelease comes last, because any Kustomization may have its source and its values.
            resource = min(self._pending, key=lambda each: each.kind == HELM_RELEASE)
            self._pending.remove(resource)
            identity = (resource.key, repr(resource.obj.get("spec")))
            if identity in seen:
                continue
            if len(seen) > MAX_RELEASES:
                self._unknown[str(resource.key)] = f"only {MAX_RELEASES} releases are followed"
                break

            seen.add(identity)
            sync = self.installation.syncs[resource.key] = Sync(resource)
            try:
                readers[resource.kind](sync)
            except MALFORMED:
                self._unknown[str(sync.key)] = UNEXPECTED_TYPE
                del self.installation.syncs[sync.key]

            if not sync.destination:
                self._register(sync.resources)

        for resource in resources:
            is_deployed = self.deployed.issuperset(map(real_path, resource.files))
            if resource.kind not in SYNC_KINDS and not is_deployed:
                self.installation.existing.append(resource)

    def _register(self, resources: list[Resource]) -> None:
        for resource in resources:
            self._by_key[resource.key] = resource
            self._objects[resource.key.kind].append(resource.obj)
            if resource.kind in SYNC_KINDS:
                resource.obj["metadata"]["namespace"] = resource.key.namespace
                self._pending.append(resource)

    def _of_kind(self, kind: str) -> list[Object]:
        return self._objects[kind]

    def _folder(self, path: str | None) -> Path | None:
        """Returns the folder that a path names. The root of an OCI artifact may be below that of the repository."""
        if path is None:
            return None

        for top in self._tops:
            folder = joined(top, f"./{path}")
            if os.path.isdir(folder) and real_path(folder).is_relative_to(real_path(self.top)):  # noqa: PTH112 - never raises
                return folder
        return None

    def _add(self, sync: Sync, content: Content) -> None:
        sync.resources += content.resources
        sync.packages += content.packages
        self.deployed |= content.inputs

    def _source_url(self, sync: Sync) -> str:
        """Returns the URL of a source of Flux. Without its manifest, its name takes the place of the path."""
        key = flux.source_of(sync) or sync.key
        source = self._by_key.get(key)
        return (source.text("spec.url") if source else "") or f"/{key.name}"

    def _read_kustomization(self, sync: Sync) -> None:
        release = releases.of_kustomization(sync.resource.obj, self._of_kind)
        path = str(sync.setting("path") or ".")
        if release.path is None and sync.setting("sourceRef.name") == releases.BOOTSTRAP:
            release = replace(release, path=path)

        folder = self._folder(release.path)
        if folder:
            self._add(sync, self._folders.deployed_by(release, folder))
        else:
            sync.packages.append(
                remote_source(f"{self._source_url(sync)}/{path.removeprefix('./')}")
            )

    def _read_helm_release(self, sync: Sync) -> None:
        release = releases.of_helm_release(sync.resource.obj, self._of_kind)
        skips_crds = sync.setting("install.crds") == "Skip" or bool(
            sync.setting("install.skipCRDs")
        )
        folder = self._folder(release.path)
        if folder:
            self._add(sync, self._folders.deployed_by(release, folder, skips_crds=skips_crds))
            return

        chart = str(sync.setting("chart.spec.chart") or remote_source(self._source_url(sync)).name)
        package = RemotePackage(
            chart.rpartition("/")[2], namespace=sync.target_namespace, skips_crds=skips_crds
        )
        package.manages_crds = bool(sync.setting("install.crds")) and not skips_crds

        layers = []
        for reference in sync.setting("valuesFrom") or ():
            source = self._by_key.get(sync.referenced("", reference["kind"], reference))
            data = source.obj.get("data") if source and reference["kind"] == "ConfigMap" else None
            if not reference.get("targetPath"):
                layers.append(
                    mapping_in((data or {}).get(reference.get("valuesKey", "values.yaml"), ""))
                )
                package.has_other_values |= not data

        package.values = merged_values([*layers, sync.setting("values") or {}], self.top)
        sync.packages.append(package)

    def _read_application(self, sync: Sync) -> None:
        for source in sync.setting("sources") or [sync.setting("source") or {}]:
            if source.get("chart"):
                sync.packages.append(self._remote_chart(sync, source))
            elif source.get("path") or not source.get("ref"):
                self._read_source(sync, source)

    def _read_source(self, sync: Sync, source: Object) -> None:
        """Reads a source of an Application in Git. The first one whose folder is here tells which repository this
        is."""
        path = str(source.get("path") or ".")
        repository = remote_source(str(source.get("repoURL"))).name.lower()
        is_own = repository == self._own_repository if self._own_repository else path.strip("./")
        folder = self._folder(path) if is_own else None
        if folder is None or ("plugin" in source and not kustomization_in(folder)):
            sync.packages.append(remote_source(f"/{repository}/{path}"))
            return

        self._own_repository = repository
        helm = source.get("helm") or {}
        release = releases.of_source(sync.resource.obj, source)
        if (folder / CHART).is_file() and (
            helm.get("parameters") or "$" in str(helm.get("valueFiles"))
        ):
            release = replace(release, values=[self._values(helm, folder)])

        content = self._folders.deployed_by(release, folder, skips_crds=bool(helm.get("skipCrds")))
        directory = source.get("directory") or {}
        content.resources = [
            each for each in content.resources if _is_included(each, folder, directory)
        ]
        if "plugin" in source or {*(source.get("kustomize") or ())} - {"images", *release.overlay}:
            for resource in content.resources:
                resource.doubt = f"{sync.key} has a plugin or options that may change its objects"
        self._add(sync, content)

    def _remote_chart(self, sync: Sync, source: Object) -> RemotePackage:
        helm = source.get("helm") or {}
        files = [self._values_file(name, self.top) for name in helm.get("valueFiles") or ()]
        return RemotePackage(
            str(source["chart"]).rpartition("/")[2],
            self._values(helm, self.top),
            sync.target_namespace,
            has_other_values=not all(map(text_of, files)),
            skips_crds=bool(helm.get("skipCrds")),
        )

    def _values_file(self, name: str, folder: Path) -> Path:
        if name.startswith(("$", "/")):  # such as $values/apps/web.yaml
            return joined(self.top, name.partition("/")[2])
        return joined(folder, name)

    def _values(self, helm: Object, folder: Path) -> Object:
        """Returns the values that an Application gives to a chart."""
        layers = [
            mapping_in(text_of(self._values_file(name, folder)))
            for name in helm.get("valueFiles") or ()
        ]
        layers.append(helm.get("valuesObject") or mapping_in(helm.get("values") or ""))
        for parameter in helm.get("parameters") or ():
            value: Any = parameter.get("value")
            value = {"true": True, "false": False}.get(value, value)
            for name in reversed(parameter["name"].split(".")):
                value = {name: value}
            layers.append(value)
        return merged_values(layers, folder)

    def _read_application_set(self, sync: Sync) -> None:
        """Adds the Applications that the files determine. The linter lists every set as not checked."""
        spec = sync.resource.obj.get("spec") or {}
        doubt = f"{sync.key} patches its template" if overrides_template(spec) else ""
        for obj in application_sets.applications(spec, self.top):
            name = value_at(obj, "metadata.name")
            if name and "{{" not in name:
                obj["metadata"]["namespace"] = sync.key.namespace
                sync.resources.append(Resource(obj, doubt=doubt, files=sync.resource.files))


def _is_included(resource: Resource, folder: Path, directory: Object) -> bool:
    """Whether the patterns ``include`` and ``exclude`` of an Application select the file of a resource."""
    if len(resource.files) != 1:
        return True

    name = os.path.relpath(resource.files[0], folder)

    def matches(patterns: str) -> bool:
        return any(
            fnmatchcase(name, pattern.strip()) for pattern in patterns.strip("{}").split(",")
        )

    return matches(directory.get("include") or "*") and not matches(directory.get("exclude") or "")
