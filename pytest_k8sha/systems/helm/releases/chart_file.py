"""Reads the name, the version and the dependencies from the Chart.yaml of a chart."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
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
            name = (declared or locked).name
            update = commands.command("helm dependency update {}", chart)
            message = f"differs from the chart's dependencies for {name}, so Helm cannot build them; run `{update}`"
            raise FileProblems([FileProblem(str(lock), 0, "", message)])


def _is_in_sync(declared: Dependency, locked: Dependency) -> bool:
    # For a repository such as @stable, the lock file has the URL.
    is_url = "://" in declared.repository
    has_moved = is_url and declared.repository.rstrip("/") != locked.repository.rstrip("/")
    if declared.name != locked.name or has_moved:
        return False
    if not EXACT_VERSION.fullmatch(declared.version):
        return True  # the build shows whether the locked version is within the range

    normalized = {each.version.removeprefix("v").partition("+")[0] for each in (declared, locked)}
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
    for declared in _entries(document):
        # With aliases, a chart occurs several times, in the same order in both files.
        entry = next((entry for entry in locked if entry.name == declared.name), None)
        if entry:
            locked.remove(entry)

        # Helm leaves the range in the lock file for a subchart without a repository.
        version = entry.version if entry and EXACT_VERSION.fullmatch(entry.version) else ""
        dependencies.append(replace(declared, locked=version))
    return tuple(dependencies)


def _entries(document: documents.Document) -> list[Dependency]:
    """Returns the items of ``dependencies``, as they are written."""
    items = document.data.get("dependencies") or []
    if not isinstance(items, list):
        document.report(("dependencies",), "must be a list; begin each item with `- name:`")
        items = []

    entries = []
    for index, item in enumerate(items):
        if isinstance(item, dict) and _text(item, "name"):
            fields = {key: _text(item, key) for key in ("name", "version", "repository")}
            entries.append(Dependency(**fields))
        else:
            document.report(("dependencies", index), "needs a name; begin it with `- name:`")
    return document.result(entries)


def _document(path: Path) -> documents.Document:
    problems: list[FileProblem] = []
    text = text_files.read(path)
    parsed = documents.parse(text, str(path), problems, scalars="text", duplicate_keys=True)
    if problems:
        raise FileProblems(problems)

    content = next((data for data, _ in parsed), None)
    if not content:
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
