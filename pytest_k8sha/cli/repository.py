"""Finds what a repository can deploy: manifests, kustomizations, Helm charts and Dockerfiles."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.kube.normalize import built_in
from pytest_k8sha.clusters.kube.objects import group_of
from pytest_k8sha.clusters.verbs import images
from pytest_k8sha.clusters.verbs.sources import CHART, KUSTOMIZATIONS, read
from pytest_k8sha.core import limits
from pytest_k8sha.core.errors import FileProblem, FileProblems, UsageError
from pytest_k8sha.core.model import ObjectRef

Manifest = dict[str, Any]
Paths = tuple[Path, ...]
"""Paths that are applied together."""

WORKLOADS = ("Deployment", "StatefulSet", "DaemonSet", "Job", "Pod")

SKIPPED = {
    "node_modules",
    "vendor",
    "venv",
    "build",
    "dist",
    "test",
    "tests",
    "testdata",
    "fixtures",
    "examples",
}
"""Folders whose manifests do not deploy the repository. Folders whose names begin with a dot are skipped too."""
SUFFIXES = {".yaml", ".yml"}
DOCKERFILES = ("Dockerfile", "Containerfile")

PREFERRED = ("kind", "local", "dev", "development", "test", "ci")
"""Variants that suit a test cluster, the best first."""
LAST = ("staging", "stage", "prod", "production", "live")


@dataclass
class Repository:
    """Paths are relative to ``root``. Each of the ``sources`` can be applied unchanged; the most suitable is first."""

    root: Path
    sources: list[Paths] = field(default_factory=list)
    dockerfiles: list[Path] = field(default_factory=list)
    """The folders that contain a Dockerfile."""

    @classmethod
    def at(cls, root: Path) -> Repository:
        """Scans the folder without running any external program."""
        repository = cls(root)
        kustomizations = list[Path]()
        charts = list[Path]()
        files = list[Path]()
        for name, folders, names in os.walk(root):
            folder = Path(name)
            folders[:] = sorted(f for f in folders if f not in SKIPPED and not f.startswith("."))
            if any(file in names for file in DOCKERFILES):
                repository.dockerfiles.append(folder.relative_to(root))
            if CHART in names:
                charts.append(folder)
                # templates are not manifests, and subcharts are applied with the chart.
                folders.clear()
            elif kustomization := next(
                (folder / file for file in KUSTOMIZATIONS if file in names), None
            ):
                if "kind: Component" not in kustomization.read_text(errors="replace"):
                    kustomizations.append(folder)
            else:
                files += [folder / file for file in names if Path(file).suffix.lower() in SUFFIXES]

        plain = [] if kustomizations else _plain(root, files)
        for group in ([(path,) for path in kustomizations], plain, [(path,) for path in charts]):
            relative = [tuple(path.relative_to(root) for path in paths) for paths in group]
            repository.sources += sorted(relative, key=_suitability)
        return repository

    def objects(self, source: Paths) -> list[Manifest]:
        """Returns the objects of a source. Raises `FileProblems`, and the errors of kustomize and helm."""
        return read(source, folders=[self.root], namespace=lambda: "default")

    def builds(self, objects: list[Manifest]) -> dict[str, Path]:
        """Maps the images that the repository builds (without tags) to their Dockerfile folders.

        An image counts if it has a folder's name. With a single Dockerfile, the only image also counts if its container
        or workload has the same name. Any other image may be a public one.
        """
        names = list(dict.fromkeys(map(images.repository, images.named_in(objects))))
        containers = [
            container
            for manifest in objects
            for container in images.containers(manifest.get("spec"))
        ]
        workload_names = {c.get("name") for c in containers} | {
            w["metadata"]["name"] for w in workloads(objects)
        }
        built: dict[str, Path] = {}
        for folder in self.dockerfiles:
            folder_name = (self.root.resolve() / folder).name.lower()
            matching = [name for name in names if name.rpartition("/")[2] == folder_name]
            is_single = len(names) == len(self.dockerfiles) == 1
            if not matching and is_single and names[0].rpartition("/")[2] in workload_names:
                matching = names
            built |= dict.fromkeys(matching, folder)
        return built

    def always_pulled(self, objects: list[Manifest], built: Collection[str]) -> list[str]:
        """Returns the locally built images that a container uses with ``imagePullPolicy: Always``."""
        containers = [
            container
            for manifest in objects
            for container in images.containers(manifest.get("spec"))
        ]
        always = {c["image"] for c in containers if c.get("imagePullPolicy") == "Always"}
        return sorted(image for image in always if images.repository(image) in built)


def workloads(objects: list[Manifest]) -> list[Manifest]:
    """Returns the workloads that a test can wait for by name."""
    return [
        manifest
        for manifest in objects
        if built_in(manifest) in WORKLOADS and manifest["metadata"].get("name")
    ]


def _suitability(paths: Paths) -> tuple[int, int, str]:
    folder = paths[0].parent if paths[0].suffix.lower() in SUFFIXES else paths[0]
    name = folder.name.lower()
    variant = PREFERRED.index(name) if name in PREFERRED else len(PREFERRED) + (name in LAST)
    return variant, len(folder.parts), str(paths[0])


def _plain(root: Path, files: list[Path]) -> list[Paths]:
    """Returns the topmost folders that hold only manifests, with no duplicate object and at least one workload. For a
    folder that also has other files, returns its manifests."""
    contents = {file: _manifests(file) for file in files}

    def distinct(chosen: Iterable[Path]) -> bool:
        objects = [ObjectRef.of(manifest) for file in chosen for manifest in contents[file]]
        return len(set(objects)) == len(objects)

    def is_applicable(folder: Path) -> bool:
        below = [file for file in contents if folder in file.parents]
        return all(contents[file] for file in below) and distinct(below)

    sources: list[Paths] = []
    for file, objects in contents.items():
        if not workloads(objects) or any(
            path in (file, *file.parents) for paths in sources for path in paths
        ):
            continue

        topmost = file
        while topmost.parent != root and is_applicable(topmost.parent):
            topmost = topmost.parent

        siblings = tuple(
            other for other in sorted(contents) if other.parent == file.parent and contents[other]
        )
        sources.append((topmost,) if topmost != file or not distinct(siblings) else siblings)
    return sources


def _manifests(file: Path) -> list[Manifest]:
    """Returns the objects of a file, or none if it holds anything else, such as another tool's configuration."""
    try:
        objects = manifests.load([file]) if b"apiVersion" in limits.read_bytes(file) else []
    except (FileProblems, OSError):
        return []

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
