"""Finds what a repository can deploy: manifests, kustomizations, Helm charts and Dockerfiles."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.kube.normalize import built_in
from pytest_k8sha.clusters.verbs import images
from pytest_k8sha.clusters.verbs.sources import CHART, KUSTOMIZATIONS, read
from pytest_k8sha.core import limits
from pytest_k8sha.core.errors import FileProblem, FileProblems, UsageError
from pytest_k8sha.core.git.searched_folders import SKIPPED, is_searched
from pytest_k8sha.core.kubernetes.image_names import split_image
from pytest_k8sha.core.kubernetes.objects import Object, group_of
from pytest_k8sha.core.model import ObjectRef

Paths = tuple[Path, ...]
"""Paths that are applied together."""
_Contents = dict[Path, list[Object]]
"""The objects in each YAML file. A file with anything else has none."""

WORKLOADS = ("Deployment", "StatefulSet", "DaemonSet", "Job", "Pod")

SUFFIXES = {".yaml", ".yml"}
DOCKERFILES = ("Dockerfile", "Containerfile")

PREFERRED = ("kind", "local", "dev", "development", "test", "ci")
"""Variants that suit a test cluster, the best first."""
LAST = ("staging", "stage", "prod", "production", "live")
"""Variants that are chosen only if there is no other."""


@dataclass
class Repository:
    """What a repository can deploy.

    Paths are relative to ``root``. Each of the ``sources`` can be applied unchanged; the most suitable is first.
    """

    root: Path
    sources: list[Paths] = field(default_factory=list)
    dockerfiles: list[Path] = field(default_factory=list)
    """The folders that contain a Dockerfile."""

    @classmethod
    def at(cls, root: Path) -> Repository:
        """Scans the folder without running any external program."""
        repository = cls(root)
        kustomizations: list[Paths] = []
        charts: list[Paths] = []
        files: list[Path] = []
        for path, subfolders, names in os.walk(root):
            folder = Path(path)
            subfolders[:] = sorted(name for name in subfolders if is_searched(name))
            if any(name in names for name in DOCKERFILES):
                repository.dockerfiles.append(folder.relative_to(root))

            kustomization_files = [folder / name for name in KUSTOMIZATIONS if name in names]
            if CHART in names:
                charts.append((folder,))
                # Templates are not manifests, and subcharts are applied with the chart.
                subfolders.clear()
            elif kustomization_files:
                # A Component is only a part of other kustomizations.
                if "kind: Component" not in kustomization_files[0].read_text(errors="replace"):
                    kustomizations.append((folder,))
            else:
                files += [folder / name for name in names if Path(name).suffix.lower() in SUFFIXES]

        repository._add_sources(kustomizations or _plain_sources(root, files))
        repository._add_sources(charts)
        return repository

    def _add_sources(self, sources: list[Paths]) -> None:
        relative = []
        for paths in sources:
            relative.append(tuple(path.relative_to(self.root) for path in paths))
        self.sources += sorted(relative, key=_suitability)

    def is_chart(self, source: Paths) -> bool:
        return any((self.root / path / CHART).is_file() for path in source)

    def objects(self, source: Paths) -> list[Object]:
        """Returns the objects of a source. Raises `FileProblems`, and the errors of kustomize and helm."""
        return read(source, folders=[self.root], namespace=lambda: "default")

    def builds(self, objects: list[Object]) -> dict[str, Path]:
        """Maps the images that the repository builds (without tags) to their Dockerfile folders.

        An image counts if it has a folder's name. With a single Dockerfile, the only image also counts if its container
        or workload has the same name. Any other image may be a public one.
        """
        # Each image without its tag, and the last part of its path.
        short_names = {}
        for image in images.named_in(objects):
            parts = split_image(image)
            short_names[parts.repository] = parts.base_name

        own_names = {container.get("name") for container in _containers(objects)}
        own_names |= {workload["metadata"]["name"] for workload in workloads(objects)}
        is_single = len(short_names) == len(self.dockerfiles) == 1

        built: dict[str, Path] = {}
        for folder in self.dockerfiles:
            folder_name = (self.root.resolve() / folder).name.lower()
            for name, short_name in short_names.items():
                if short_name == folder_name or (is_single and short_name in own_names):
                    built[name] = folder
        return built

    def always_pulled(self, objects: list[Object], built: Collection[str]) -> list[str]:
        """Returns the locally built images that a container uses with ``imagePullPolicy: Always``."""
        always = set()
        for container in _containers(objects):
            if container.get("imagePullPolicy") == "Always":
                always.add(container["image"])
        return sorted(image for image in always if split_image(image).repository in built)


def _containers(objects: list[Object]) -> Iterator[Mapping[str, Any]]:
    for manifest in objects:
        yield from images.containers(manifest.get("spec"))


def workloads(objects: list[Object]) -> list[Object]:
    """Returns the workloads that a test can wait for by name."""
    return [
        manifest
        for manifest in objects
        if built_in(manifest) in WORKLOADS and manifest["metadata"].get("name")
    ]


def _suitability(paths: Paths) -> tuple[int, int, str]:
    """The sort key of a source: by the variant that its folder is named after, then by its depth."""
    first = paths[0]
    folder = first.parent if first.suffix.lower() in SUFFIXES else first
    name = folder.name.lower()
    if name in PREFERRED:
        variant = PREFERRED.index(name)
    elif name in LAST:
        variant = len(PREFERRED) + 1
    else:
        variant = len(PREFERRED)
    return variant, len(folder.parts), str(first)


def _plain_sources(root: Path, files: list[Path]) -> list[Paths]:
    """Returns the topmost folders that hold only manifests, with no duplicate object and at least one workload. For a
    folder that also has other files, returns its manifests."""
    contents = {file: _manifests(file) for file in files}
    sources: list[Paths] = []
    covered: set[Path] = set()
    for file, objects in contents.items():
        if workloads(objects) and covered.isdisjoint([file, *file.parents]):
            source = _source_around(file, root, contents)
            sources.append(source)
            covered.update(source)
    return sources


def _source_around(file: Path, root: Path, contents: _Contents) -> Paths:
    """Returns the most that can be applied together with a file: a folder, the manifests next to it, or only itself."""
    topmost = file
    while topmost.parent != root and _is_applicable(topmost.parent, contents):
        topmost = topmost.parent
    if topmost != file:
        return (topmost,)

    siblings = sorted(
        other for other in contents if other.parent == file.parent and contents[other]
    )
    if _has_duplicates(siblings, contents):
        return (file,)
    return tuple(siblings)


def _is_applicable(folder: Path, contents: _Contents) -> bool:
    """Whether every YAML file below a folder holds manifests, and no object is defined twice."""
    below = [file for file in contents if folder in file.parents]
    return all(contents[file] for file in below) and not _has_duplicates(below, contents)


def _has_duplicates(files: Iterable[Path], contents: _Contents) -> bool:
    """Returns whether the files define an object twice, as the variants for several environments do."""
    objects = []
    for file in files:
        objects += [ObjectRef.of(manifest) for manifest in contents[file]]
    return len(set(objects)) < len(objects)


def _manifests(file: Path) -> list[Object]:
    """Returns the objects of a file, or none if it holds anything else, such as another tool's configuration."""
    try:
        objects = manifests.load([file]) if b"apiVersion" in limits.read_bytes(file) else []
    except FileProblems, OSError:
        return []

    # Except for these, an API group has a dot. Other tools use apiVersion too, as in skaffold/v4.
    native = {"", "apps", "batch", "autoscaling", "policy", "extensions"}
    if not all(group in native or "." in group for group in map(group_of, objects)):
        return []
    return objects


def chosen_source(repository: Repository, source: Path | None) -> Paths | None:
    """Returns the given source, else the most suitable one. Returns None if there is only a Dockerfile.

    Raises `FileProblems` for a path that does not exist, and `UsageError` if there is nothing to run.
    """
    if source is not None:
        if not source.exists():
            raise FileProblems([FileProblem(str(source), 0, "", "does not exist")])
        return (Path(os.path.relpath(source, repository.root)),)

    if not repository.sources and not repository.dockerfiles:
        raise UsageError(
            "found no manifest with a workload, kustomization, Helm chart or Dockerfile",
            value=str(repository.root),
            remedy="name the manifests with --apply PATH; folders with these names were not searched: "
            + ", ".join(sorted(SKIPPED)),
        )

    return next(iter(repository.sources), None)
