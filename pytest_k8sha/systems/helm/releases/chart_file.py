"""Reads the name, the version and the dependencies from the Chart.yaml of a chart."""

from __future__ import annotations

import re
from dataclasses import dataclass
from itertools import zip_longest
from pathlib import Path
from typing import Any

from pytest_k8sha.core import commands, text_files
from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.core.yaml_io import documents

NAME = "Chart.yaml"
EXACT_VERSION = re.compile(r"v?\d+\.\d+\.\d+(?:[-+][\w.+-]+)?")
_FILE_SCHEME = "file://"


@dataclass(frozen=True)
class Dependency:
    """A dependency as the chart declares it. ``version`` can be a range; ``locked`` is from the lock file."""

    name: str
    version: str
    repository: str
    locked: str = ""

    @property
    def pinned(self) -> str:
        """The only version that fits; empty for a range without a lock."""
        return self.version if EXACT_VERSION.fullmatch(self.version) else self.locked

    def folder(self, chart: Path) -> Path | None:
        """Returns the folder of a ``file://`` dependency."""
        if not self.repository.startswith(_FILE_SCHEME):
            return None
        return chart / self.repository.removeprefix(_FILE_SCHEME)


@dataclass(frozen=True)
class ChartFile:
    """What is needed of a Chart.yaml. Helm validates the rest."""

    name: str
    version: str
    is_library: bool
    dependencies: tuple[Dependency, ...]


def is_chart(folder: Path) -> bool:
    return (folder / NAME).is_file()


def read(chart: Path) -> ChartFile:
    """Reads the chart in a folder. Raises `FileProblems`."""
    document = _document(chart / NAME)
    for field, example in (("name", "shop"), ("version", "1.0.0")):
        if not _text(document.data, field):
            document.report((field,), f"is required; add a line such as `{field}: {example}`")

    chart_file = ChartFile(
        name=_text(document.data, "name"),
        version=_text(document.data, "version"),
        is_library=_text(document.data, "type") == "library",
        dependencies=_dependencies(chart, document),
    )
    return document.result(chart_file)


def check_lock(chart: Path) -> None:
    """Raises `FileProblems` if the lock file has other dependencies than the chart. Helm refuses to build them."""
    document, lock = _dependency_files(chart, _document(chart / NAME))
    if not lock.is_file():
        return

    pairs = zip_longest(_entries(document), _entries(_document(lock)))
    for declared, locked in pairs:
        if not (declared and locked and _is_in_sync(declared, locked)):
            name, _, _ = declared or locked
            update = commands.command("helm dependency update {}", chart)
            message = f"differs from the chart's dependencies for {name}, so Helm cannot build them; run `{update}`"
            raise FileProblems([FileProblem(str(lock), 0, "", message)])


def _is_in_sync(declared: tuple[str, str, str], locked: tuple[str, str, str]) -> bool:
    name, version, repository = declared
    locked_name, locked_version, locked_repository = locked

    # For a repository such as @stable, the lock file has the URL.
    has_moved = "://" in repository and repository.rstrip("/") != locked_repository.rstrip("/")
    if name != locked_name or has_moved:
        return False
    if not EXACT_VERSION.fullmatch(version):
        return True  # the build shows whether the locked version is within the range

    normalized = {text.removeprefix("v").partition("+")[0] for text in (version, locked_version)}
    return len(normalized) == 1


def _dependency_files(chart: Path, document: documents.Document) -> tuple[documents.Document, Path]:
    """Returns the document that lists the dependencies, and their lock file. ``document`` is the Chart.yaml."""
    # A chart with apiVersion v1 has separate files.
    requirements = chart / "requirements.yaml"
    if requirements.is_file():
        return _document(requirements), chart / "requirements.lock"
    return document, chart / "Chart.lock"


def _dependencies(chart: Path, document: documents.Document) -> tuple[Dependency, ...]:
    document, lock = _dependency_files(chart, document)

    locked = _entries(_document(lock)) if lock.is_file() else []
    dependencies = []
    for name, version, repository in _entries(document):
        # With aliases, a chart occurs several times, in the same order in both files.
        matches = [entry for entry in locked if entry[0] == name]
        locked_version = ""
        if matches:
            locked.remove(matches[0])
            locked_version = matches[0][1]

        # Helm leaves the range in the lock file for a subchart without a repository.
        if not EXACT_VERSION.fullmatch(locked_version):
            locked_version = ""
        dependencies.append(Dependency(name, version, repository, locked_version))
    return tuple(dependencies)


def _entries(document: documents.Document) -> list[tuple[str, str, str]]:
    """Returns the name, the version and the repository of each item of ``dependencies``."""
    items = document.data.get("dependencies") or []
    if not isinstance(items, list):
        document.report(("dependencies",), "must be a list; begin each item with `- name:`")
        items = []

    entries = []
    for index, item in enumerate(items):
        if isinstance(item, dict) and _text(item, "name"):
            entries.append((_text(item, "name"), _text(item, "version"), _text(item, "repository")))
        else:
            document.report(("dependencies", index), "needs a name; begin it with `- name:`")
    return document.result(entries)


def _document(path: Path) -> documents.Document:
    problems: list[FileProblem] = []
    text = text_files.read(path)
    parsed = documents.parse(text, str(path), problems, scalars="text", duplicate_keys=True)
    if problems:
        raise FileProblems(problems)

    if not parsed or not parsed[0][0]:
        return documents.Document(path, {}, {}, problems)

    # Helm reads only the first document.
    expected = "must be a mapping, with lines such as `name: shop`"
    return documents.single_mapping(parsed[:1], path, problems, expected)


def _text(mapping: dict[Any, Any], field: str) -> str:
    for key, value in mapping.items():
        # Helm ignores the case of a field's name.
        if str(key).lower() == field and isinstance(value, str):
            return value.strip()
    return ""
