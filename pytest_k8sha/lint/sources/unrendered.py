"""Finds the Helm charts and kustomizations among the linted files, and all that each of them includes.

The files are read before any program runs, for two reasons. A file that a package includes may be incomplete, so it
is not linted alone. And a package that would fetch something or run a plugin must not be rendered: it gets an
``obstacle``.
"""

# ruff: noqa: PTH112, PTH113 - unlike the methods of Path, the functions of os.path never raise
from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from fnmatch import fnmatch
from functools import cache, lru_cache
from os.path import isdir, isfile
from pathlib import Path
from typing import Any

from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.core.yaml_io import tree
from pytest_k8sha.lint.engine import source
from pytest_k8sha.lint.sources.skipped import Skipped

KUSTOMIZATIONS = ("kustomization.yaml", "kustomization.yml", "Kustomization")
CHART = "Chart.yaml"

# The fields whose values kustomize loads. It ignores the case of their names.
_RESOURCES = {"resources", "bases", "components"}
_PLUGINS = {"generators", "transformers", "validators"}
_PATCHES = {
    "path",
    "paths",
    "patches",
    "patchesstrategicmerge",
    "patchesjson6902",
    "replacements",
    "targetfilepath",
}
_DATA = {
    "configmapgenerator",
    "secretgenerator",
    "files",
    "envs",
    "env",
    "crds",
    "configurations",
    "openapi",
}
_HARMLESS = {
    "apiVersion",
    "kind",
    "metadata",
    "resources",
    "bases",
    "namespace",
    "patches",
    "configurations",
}
_HARMLESS |= {
    "generators",
    "generatorOptions",
    "configMapGenerator",
    "secretGenerator",
    "helmCharts",
    "helmGlobals",
}
"""The fields that change only the namespace of a resource, or that say which kinds they change."""
KIND = re.compile(r"^kind: *[\"']?(\w+)", re.MULTILINE)
# Matches what kustomize would fetch, such as "https://…", "git@…" and "github.com/org/repo".
_REMOTE = re.compile(r"^[^/]*[:@]|^github\.com|_git/|\.git\b", re.IGNORECASE)
# Matches YAML tags such as !!binary, which could hide a path or a URL from this module.
_ENCODED = re.compile(r"^%TAG|![<!]\S*(?:binary|%)", re.MULTILINE)

parsed = lru_cache(maxsize=2048)(tree.parse)
"""Parses a text only once, although many overlays include it. Do not change the result."""


@dataclass(eq=False)
class Package:
    """A chart, a kustomization or a folder of manifests.

    - ``file`` is its Chart.yaml or kustomization file, or the folder.
    - ``inputs`` has the real paths of all of its files.
    - ``unchanged`` has the manifests that are deployed as they are, each with the namespace that it gets.
    - ``is_component`` means that it cannot be rendered alone: a kustomize Component, or a library chart.
    - ``obstacle`` says why it must not be rendered, and ``refusal`` why its program would refuse it.
    - ``options`` are those that a user needs to render it by hand.
    - ``is_dependency`` means that another chart includes it by its path.
    """

    file: Path
    inputs: set[Path] = field(default_factory=set)
    manifests: list[Path] = field(default_factory=list)
    unchanged: dict[Path, str] = field(default_factory=dict)
    patches: list[Path] = field(default_factory=list)
    kustomizations: list[Path] = field(default_factory=list)
    needs_rendering: bool = False
    is_component: bool = False
    chart_name: str = ""
    obstacle: str = ""
    options: set[str] = field(default_factory=set)
    problems: list[FileProblem] = field(default_factory=list)
    refusal: str = ""
    is_dependency: bool = False

    @property
    def folder(self) -> Path:
        return self.file if isdir(self.file) else self.file.parent

    @classmethod
    def of(cls, folder: Path) -> Iterator[Package]:
        """Yields the kustomization and the chart in a folder."""
        file = kustomization_in(folder)
        if file:
            package = cls(file)
            package.is_component = package.add_kustomization(file).get("kind") == "Component"
            yield package

        if isfile(folder / CHART):
            files = [file for file in source.listing(folder).files if not _is_chart_crd(file)]
            package = cls(folder / CHART, {*map(real_path, files)}, needs_rendering=True)
            data = mapping_in(text_of(package.file))  # helm decides whether it is valid
            package.chart_name = str(data.get("name"))
            package.is_component = data.get("type") == "library"
            if data.get("dependencies") or isfile(folder / "requirements.yaml"):
                package.options.add("--dependency-update")
            yield package

    def add_kustomization(self, file: Path) -> dict[str, Any]:
        """Adds a kustomization file with all that it includes, and returns its content."""
        if real_path(file) in self.inputs:
            return {}

        self.inputs.add(real_path(file))
        self.kustomizations.append(file)
        documents = self._documents(file)
        start = len(self.manifests)
        if isfile(file) and not file.stat().st_size:
            self.refusal = f"{file} is empty"

        for data in documents:
            self.add_fields(file, data)
            self.note_changes(file, data, start)
        return next(iter(documents), {})

    def note_changes(self, file: Path, data: dict[str, Any], start: int = 0) -> None:
        """Updates ``unchanged`` for a kustomization that includes the manifests from position ``start``."""
        kinds = _changed_kinds(file.parent, data)
        for path in self.unchanged.keys() & self.manifests[start:]:
            self.unchanged[path] = str(data.get("namespace") or self.unchanged[path])
            if kinds is None or (kinds and kinds & {*KIND.findall(text_of(path))}):
                del self.unchanged[path]

    def add_fields(self, file: Path, data: dict[str, Any]) -> None:
        """Adds what the fields of a kustomization refer to. Their paths are relative to the folder of ``file``."""
        self.needs_rendering |= not {*data} <= {"apiVersion", "kind", "metadata", "resources"}
        resources = data.get("resources") or []
        if not isinstance(resources, list) or any(
            isinstance(name, dict | list) for name in resources
        ):
            self.obstacle = self.refusal = "its resources are not a list of paths"

        if any(key.casefold().startswith("helmchart") for key in data):
            self.obstacle = "has helmCharts"
            self.options.add("--enable-helm")

        for key, name in _references("", data):
            is_inline = "\n" in name or name.startswith("{")  # a patch or a plugin, and not a path
            if is_inline:
                self._add_plugins(file, name if key in _PLUGINS else "")
            elif is_remote(name):
                self.obstacle = "includes something remote"
            else:
                self._add_path(file, key, name)

    def _add_path(self, file: Path, key: str, name: str) -> None:
        """Adds the file or folder ``name`` that the field ``key`` of a kustomization names, or records why it
        cannot."""
        path = joined(file.parent, name)
        if key in _RESOURCES and (included := kustomization_in(path)):
            self.add_kustomization(included)
        elif isfile(path):
            if not real_path(path).is_relative_to(real_path(file.parent)):
                self.options.add("--load-restrictor=LoadRestrictionsNone")

            is_new = real_path(path) not in self.inputs
            if is_new and key in _RESOURCES:
                self.manifests.append(path)
                self.unchanged[path] = ""
            elif is_new and key in _PATCHES:
                self.patches.append(path)

            self.inputs.add(real_path(path))
            if key in _PLUGINS:
                self._add_plugins(file, text_of(path))
        elif isdir(path) and key in _PLUGINS:
            self.obstacle = "includes a folder of plugins"
        elif isdir(path):
            self.obstacle = "includes a folder without a kustomization file"
            if not may_be_added_later(path / KUSTOMIZATIONS[0]):
                self.refusal = f"it includes {path}, which is a folder without a kustomization file"
        else:
            self.obstacle = "includes a file that does not exist"
            if not may_be_added_later(path):
                line = text_of(file).partition(name)[0].count("\n") + 1
                self.problems.append(
                    FileProblem(str(file), line, "", f"includes {name}, which does not exist")
                )

    def _add_plugins(self, file: Path, text: str) -> None:
        """Adds the files that the generators and transformers in a text load.

        Built-in generators and transformers load files too. Any other plugin would run a program.
        """
        for data in self._documents(file, text):
            if data.get("apiVersion") != "builtin" or "helm" in str(data.get("kind")).casefold():
                self.obstacle = "uses a plugin"
            elif any(key.casefold() in {"items", *_PLUGINS, *_RESOURCES} for key in data):
                self.obstacle = "uses a list of plugins"
            else:
                self.add_fields(file, data)

    def _documents(self, file: Path, text: str | None = None) -> list[dict[str, Any]]:
        """Returns the mappings in a file, or in a text that it includes."""
        content = text_of(file) if text is None else text
        documents, mistakes = parsed(content)
        if mistakes or _ENCODED.search(content) or (text is None and not content):
            self.obstacle = "has a file that is empty, invalid or ambiguous"

        if mistakes and text is None:
            self.problems += syntax_errors(file, content)
        return [document.root.plain() for document in documents if document.root.entries]


@dataclass
class Unrendered:
    """The ``files`` that are not linted on their own, and the ``roots``: the packages that no other one includes."""

    files: set[Path] = field(default_factory=set)
    skipped: list[Skipped] = field(default_factory=list)
    roots: list[Package] = field(default_factory=list)


def find(files: Collection[Path], explicit: Collection[Path]) -> Unrendered:
    """Returns the charts and kustomizations that the files belong to. An ``explicit`` file, which the user named, is
    linted by itself unless it is part of a chart or is a kustomization."""
    result = Unrendered()
    packages = _packages_above(files)
    if not packages:
        return result

    charts = [package for package in packages if package.file.name == CHART]
    in_charts = {path for chart in charts for path in chart.inputs}
    _mark_dependencies(charts)

    real_paths = {file: real_path(file) for file in files}
    candidates = set()
    for file, path in real_paths.items():
        if file not in explicit or file.name in KUSTOMIZATIONS or path in in_charts:
            candidates.add(path)

    included = _add_outermost(result, packages, candidates)
    for file, path in real_paths.items():
        if path in included and path in candidates:
            result.files.add(file)
        if path in in_charts and "templates" not in path.parts and _is_manifest(text_of(file)):
            reason = "in a chart, but not among its templates"
            result.skipped.append(Skipped("file", str(file), reason, str(file)))
    return result


def _packages_above(files: Collection[Path]) -> list[Package]:
    """Returns the charts and kustomizations in the folders of the files, and in all folders above them."""
    folders = {folder for file in files for folder in file.parents}
    packages: list[Package] = []
    for folder in sorted(folders):
        packages += Package.of(folder)
    return packages


def _add_outermost(result: Unrendered, packages: list[Package], files: set[Path]) -> set[Path]:
    """Adds the packages that have one of the files, and that no other includes. Returns all of their inputs."""
    # A package has more inputs than any that it includes, so it comes first.
    ordered = sorted(packages, key=lambda package: (package.is_component, -len(package.inputs)))
    included: set[Path] = set()
    for package in ordered:
        if package.inputs.isdisjoint(files) or real_path(package.file) in included:
            continue

        included |= package.inputs
        if not package.is_component:
            result.roots.append(package)
        elif package.file.name == CHART:
            result.skipped.append(not_checked(package, "a library chart"))
        else:
            result.skipped.append(not_checked(package, "not included by any of the others"))

    result.roots.sort(key=lambda package: package.file)
    return included


def _is_manifest(text: str) -> bool:
    return bool(KIND.search(text) and re.search(r"(?m)^apiVersion:", text))


def _mark_dependencies(charts: list[Package]) -> None:
    included = set()
    for chart in charts:
        declared = dependencies_in(text_of(chart.file), text_of(chart.folder / "requirements.yaml"))
        paths = [
            url.removeprefix("file://") for url in declared.values() if url.startswith("file://")
        ]
        included |= {real_path(joined(chart.folder, path)) for path in paths}

    for chart in charts:
        chart.is_dependency = real_path(chart.folder) in included


def dependencies_in(*texts: str) -> dict[str, str]:
    """Returns the repository of each dependency that a Chart.yaml or a requirements.yaml declares."""
    repositories = {}
    for text in texts:
        declared = mapping_in(text).get("dependencies")
        if isinstance(declared, list):
            for entry in declared:
                if isinstance(entry, dict) and entry.get("name"):
                    repositories[str(entry["name"])] = str(entry.get("repository") or "")
    return repositories


def mapping_in(text: str) -> dict[str, Any]:
    """Returns the first mapping of a YAML text, or an empty one."""
    return next(
        (document.root.plain() for document in parsed(text)[0] if document.root.entries), {}
    )


def not_checked(package: Package, reason: str) -> Skipped:
    name = str(package.folder)
    return Skipped("chart" if package.file.name == CHART else "kustomization", name, reason, name)


def _changed_kinds(folder: Path, data: dict[str, Any]) -> set[str] | None:
    """Returns the kinds of the resources that a kustomization may change; None if it may change any."""
    kinds = (
        {"ConfigMap", "Secret"}
        if data.keys() & {"configMapGenerator", "secretGenerator"}
        else set()
    )
    with suppress(AttributeError, LookupError, TypeError):  # no schema has validated it
        for patch in data.get("patches") or ():
            text = patch.get("patch") or text_of(joined(folder, patch["path"]))
            if "target" in patch:
                kinds.add(patch["target"]["kind"])
            else:
                # An empty kind fails the test below, as does a pattern in a target.
                kinds |= {*KIND.findall(text)} or {""}

        if data.keys() <= _HARMLESS and all(kind.isalnum() for kind in kinds):
            return kinds
    return None


def _is_chart_crd(file: Path) -> bool:
    """Whether a file is in the folder of a chart that Helm applies without rendering."""
    return any(folder.name == "crds" and isfile(folder.parent / CHART) for folder in file.parents)


def _references(key: str, value: Any) -> Iterator[tuple[str, str]]:
    """Yields each string that kustomize loads, with its field. A generator may name a file as ``key=path``."""
    if isinstance(value, dict):
        for name, member in value.items():
            if name.casefold() in _RESOURCES | _PLUGINS | _PATCHES | _DATA:
                yield from _references(name.casefold(), member)
    elif isinstance(value, list):
        for member in value:
            yield from _references(key, member)
    elif isinstance(value, str) and value:
        yield key, value.split("=", 1)[-1] if key == "files" else value


def is_remote(name: str) -> bool:
    """Whether kustomize would fetch an entry of a kustomization."""
    return bool(_REMOTE.search(name))


def may_be_added_later(path: Path) -> bool:
    """Whether a missing path has a variable or an example to copy, or Git ignores it or has it in a submodule."""
    if any(isfile(f"{path}.{suffix}") for suffix in ("example", "sample", "template", "dist")):
        return True

    real = real_path(path)
    for folder in real.parents:
        # A submodule's line "path = vendor/lib" is read like a pattern of .gitignore.
        text = text_of(folder / ".gitignore") + "\n" + text_of(folder / ".gitmodules")
        for line in text.splitlines():
            pattern = line.rpartition("path =")[2].strip().rstrip("/")
            # A slash anchors a pattern.
            start = "/" if "/" in pattern and not pattern.startswith("**/") else "*/"
            pattern = pattern.lstrip("/").removeprefix("**/").replace("**/", "*")
            if pattern and fnmatch(f"/{real.relative_to(folder)}/", f"{start}{pattern}/*"):
                return True

        if os.path.lexists(folder / ".git"):
            break

    return bool(re.search(r"[${<]", str(path)))


def syntax_errors(file: Path, text: str) -> list[FileProblem]:
    """Returns the errors that keep a text from being YAML; none if it may be a template."""
    mistakes = parsed(text)[1] if "{{" not in text else ()
    return [FileProblem(str(file), m.line, m.field, m.message) for m in mistakes if m.fatal]


def kustomization_in(folder: Path) -> Path | None:
    return next((folder / name for name in KUSTOMIZATIONS if isfile(folder / name)), None)


def text_of(file: Path) -> str:
    """Returns the text of a file; empty if it cannot be read."""
    with suppress(FileProblems):
        return source.read(file) if isfile(file) else ""
    return ""


def joined(folder: Path, name: str) -> Path:
    """Returns the path that kustomize loads for a name, in the spelling of ``folder`` unless a link prevents that."""
    path, target = (
        Path(os.path.normpath(base / name.replace("\0", "")))
        for base in (folder, real_path(folder))
    )
    return path if real_path(path) == real_path(target) else target


@cache
def real_path(path: Path) -> Path:
    """Returns a path with its links resolved, from a cache.

    `pytest_k8sha.lint.sources.files.read` clears the cache, because links and the working directory may change.
    """
    return Path(os.path.realpath(path))  # unlike Path.resolve, it accepts a loop of links
