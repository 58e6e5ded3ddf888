"""Helm charts and kustomizations among the linted files. Their files are not the manifests that get applied, so they
are reported with the command that renders them."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.core.yaml_io import tree
from pytest_k8sha.rules.lint.engine import source
from pytest_k8sha.rules.lint.skipped import Skipped

KUSTOMIZATIONS = ("kustomization.yaml", "kustomization.yml", "Kustomization")
CHART = "Chart.yaml"


@dataclass
class Unrendered:
    """The ``files`` that are not linted on their own. ``problems`` and ``skipped`` name their charts and
    kustomizations."""

    files: set[Path] = field(default_factory=set)
    problems: list[FileProblem] = field(default_factory=list)
    skipped: list[Skipped] = field(default_factory=list)


def find(files: Collection[Path], explicit: Collection[Path]) -> Unrendered:
    """Returns the charts and kustomizations that the files belong to. An ``explicit`` file, which the user named, is
    linted by itself unless it is part of a chart or is a kustomization."""
    result = Unrendered()
    folders = {folder for file in files for folder in file.parents}
    charts = {folder for folder in folders if os.path.isfile(folder / CHART)}  # noqa: PTH113 - never raises
    reported = set()
    for file in files if charts else ():
        chart = next((folder for folder in reversed(file.parents) if folder in charts), None)  # not a subchart
        if chart is not None and "crds" not in file.relative_to(chart).parts[:-1]:
            result.files.add(file)
            reported.add(chart)
    for chart in sorted(reported):
        _report_chart(result, chart)
    candidates = {
        file for file in files if file not in result.files and (file not in explicit or file.name in KUSTOMIZATIONS)
    }
    kustomizations = _Kustomizations(sorted(folders), {file: _real(file) for file in candidates}, result)
    kustomizations.report({_real(file) for file in files})
    return result


def _report_chart(result: Unrendered, chart: Path) -> None:
    data = _mapping(chart / CHART, [])
    if data.get("type") == "library":
        result.skipped.append(Skipped("chart", str(chart), "a library chart has no manifests", str(chart)))
        return
    update = ["--dependency-update"] if data.get("dependencies") and not (chart / "charts").is_dir() else []
    render = commands.command("helm template {} {}", commands.Options(update), chart)
    command = f"{render} | k8sha lint - (with the release's own -f values.yaml)"
    message = f"is a Helm chart whose templates have not been rendered: {command}"
    result.problems.append(FileProblem(str(chart), 0, "", message))
    result.skipped.append(Skipped("chart", str(chart), "not rendered", str(chart)))


@dataclass(eq=False)
class _Kustomization:
    """``references`` are the real paths of all files and folders that it names: resources, patches, generator input."""

    file: Path
    data: dict[str, Any]
    references: set[Path]


class _Kustomizations:
    """The kustomizations that are among the candidate files, or that are above them and refer to one."""

    def __init__(self, folders: Iterable[Path], candidates: dict[Path, Path], result: Unrendered) -> None:
        self._candidates, self._result = candidates, result
        self._by_folder: dict[Path, _Kustomization] = {}
        real = set(candidates.values())
        for folder in folders:
            file = next((folder / name for name in KUSTOMIZATIONS if os.path.isfile(folder / name)), None)  # noqa: PTH113
            if file is None:
                continue
            data = _mapping(file, result.problems if file in candidates else [])
            references = set(_references(folder, data))
            if file in candidates or references & real:
                self._by_folder[_real(folder)] = _Kustomization(file, data, references)

    def report(self, linted_files: set[Path]) -> None:
        """Adds the kustomizations to the result. Files are still linted if their kustomization only lists them, since
        they are complete manifests, or if no kustomization refers to them."""
        result, every = self._result, self._by_folder
        included = {path for folder, item in every.items() for path in item.references if path != folder}
        covered: set[_Kustomization] = set()
        listed: set[Path] = set()
        for folder, root in every.items():
            if folder in included or root.data.get("kind") == "Component":
                continue
            members = self._with_bases(root)
            covered |= members
            if all(map(self._only_lists_resources, members)):
                listed |= {path for member in members for path in member.references if path not in every}
            else:
                self._report_unrendered(root, members)
        for item in every.values():
            if item not in covered:
                name = str(item.file.parent)
                result.skipped.append(Skipped("kustomization", name, "not included by any of the others", name))
        for path in sorted(listed - linted_files):
            name = os.path.relpath(path)
            result.skipped.append(Skipped("file", name, "listed in a kustomization, but not among the paths", name))
        result.files |= {item.file for item in every.values()}
        result.files |= {file for file, real in self._candidates.items() if real in included and real not in listed}

    def _with_bases(self, root: _Kustomization) -> set[_Kustomization]:
        members, pending = {root}, [root]
        while pending:
            bases = {self._by_folder[path] for path in pending.pop().references if path in self._by_folder} - members
            members |= bases
            pending += bases
        return members

    def _only_lists_resources(self, item: _Kustomization) -> bool:
        names = item.data.get("resources") or []
        if not {*item.data} <= {"apiVersion", "kind", "metadata", "resources"} or not isinstance(names, list):
            return False
        paths = [_real(item.file.parent / str(name).replace("\0", "")) for name in names]
        return all(path in item.references and (path in self._by_folder or path.is_file()) for path in paths)

    def _report_unrendered(self, root: _Kustomization, members: Collection[_Kustomization]) -> None:
        flags = ["--enable-helm"] if any(member.data.get("helmCharts") for member in members) else []
        if any(
            not path.is_relative_to(_real(member.file.parent)) and path.is_file()
            for member in members
            for path in member.references
        ):
            flags += ["--load-restrictor", "LoadRestrictionsNone"]
        folder = root.file.parent
        command = commands.command("kubectl kustomize {} {}", commands.Options(flags), folder)
        message = f"is a kustomization that has not been rendered: {command} | k8sha lint -"
        self._result.problems.append(FileProblem(str(folder), 0, "", message))
        self._result.skipped.append(Skipped("kustomization", str(folder), "not rendered", str(folder)))


def _references(folder: Path, value: Any) -> Iterator[Path]:
    """Returns the existing paths among the strings of a kustomization. Generators name a file as ``key=path``."""
    if isinstance(value, dict):
        for key, member in value.items():
            if key not in {"name", "namespace", "newName", "metadata", "target", "labels", "commonLabels", "literals"}:
                yield from _references(folder, member)
    elif isinstance(value, list):
        for member in value:
            yield from _references(folder, member)
    elif isinstance(value, str) and value and "\n" not in value:
        paths = (folder / name for name in (value, value.partition("=")[2]) if name)
        yield from (_real(path) for path in paths if os.path.exists(path))  # noqa: PTH110 - never raises


def _mapping(file: Path, problems: list[FileProblem]) -> dict[str, Any]:
    """Returns the first document of a file; empty if it is not a mapping. Adds to ``problems``."""
    try:
        documents, mistakes = tree.parse(source.read(file))
    except FileProblems as error:
        problems += error.problems
        return {}
    problems += [FileProblem(str(file), m.line, m.field, m.message) for m in mistakes if m.fatal]
    data: Any = next((document.root.plain() for document in documents if document.root.value is not None), {})
    return data if isinstance(data, dict) else {}


def _real(path: Path) -> Path:
    return Path(os.path.realpath(path))  # unlike Path.resolve, it accepts a loop of links


def argument(path: Path | str) -> str:
    """Quotes a path as one argument of a shell command."""
    return commands.command("{}", Path(path))
