"""Holds the files of a chart in memory, so that a changed copy can be rendered."""

from __future__ import annotations

import io
import os
import re
import tarfile
import zlib
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath
from typing import Any

from pytest_k8sha.core import limits, text_files
from pytest_k8sha.lint.sources.unrendered import (
    CHART,
    dependencies_in,
    joined,
    mapping_in,
    may_be_added_later,
    real_path,
)

Files = dict[PurePosixPath, bytes]
"""The content of each file, by its path in the chart. Packaged subcharts are unpacked."""

MAX_SIZE = 64 * limits.MIB
MAX_FILES = 20_000
VALUES = PurePosixPath("values.yaml")
_ROOT = PurePosixPath()


class UnreadableChartError(Exception):
    """The chart is too large to copy, or one of its files or archives cannot be read."""


@dataclass
class MissingDependencies:
    """The names of the dependencies that are not in ``charts/``. Nothing can provide the ``local`` ones."""

    local: list[str] = field(default_factory=list)
    remote: list[str] = field(default_factory=list)


def read(folder: Path) -> Files:
    """Returns the files of a chart. Raises `UnreadableChartError`."""
    files: Files = {}
    size = 0
    try:
        for path, content in _walk(folder):
            files[path] = content
            size += len(content)
            if size > MAX_SIZE or len(files) > MAX_FILES:
                raise UnreadableChartError
    except (OSError, EOFError, RecursionError, tarfile.TarError, zlib.error) as error:
        raise UnreadableChartError from error
    return files


def _walk(folder: Path) -> Iterator[tuple[PurePosixPath, bytes]]:
    # helm follows links too.
    for number, (parent, folders, names) in enumerate(os.walk(folder, followlinks=True)):
        if number > MAX_FILES:
            raise UnreadableChartError

        folders[:] = [name for name in folders if name != ".git"]

        for file in (Path(parent, name) for name in names):
            if file.is_file():
                with file.open("rb") as stream:
                    content = stream.read(MAX_SIZE + 1)
                yield from _unpacked(PurePosixPath(file.relative_to(folder)), content)


def _unpacked(path: PurePosixPath, content: bytes) -> Iterator[tuple[PurePosixPath, bytes]]:
    """Yields a file, or the files in it if it is a packaged subchart."""
    if path.suffix != ".tgz" or path.parent.name != "charts":
        yield path, content
        return

    with tarfile.open(fileobj=io.BytesIO(content), mode="r:gz") as archive:
        for member in archive:
            # Like helm, drop the top folder, and accept the separator of Windows.
            parts = PurePosixPath(member.name.replace("\\", "/")).parts[1:]
            if ".." in parts or member.size > MAX_SIZE:
                raise UnreadableChartError
            stream = archive.extractfile(member) if member.isfile() and parts else None
            if stream:
                yield from _unpacked(path.with_suffix("").joinpath(*parts), stream.read())


def write(files: Files, folder: Path) -> None:
    """Writes the files of a chart below a folder."""
    for path, content in files.items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_bytes(content)


def text(files: Files, path: PurePosixPath) -> str:
    """Returns the text of a file; empty if the chart does not have it."""
    return text_files.searchable(files.get(path, b""))


def default_values(files: Files) -> dict[str, Any]:
    return mapping_in(text(files, VALUES))


def is_template(files: Files, path: PurePosixPath) -> bool:
    """Whether a file is a template of the chart or of a subchart."""
    return any(
        folder.name == "templates" and folder.parent / CHART in files for folder in path.parents
    )


def add_dependencies(
    files: Files, folder: Path, parents: tuple[Path, ...] = ()
) -> MissingDependencies:
    """Adds the dependencies with a ``file://`` repository, as ``helm dependency build`` does. Adds an empty chart for
    each other missing one, so that helm loads the chart. Raises `UnreadableChartError`."""
    subcharts = [
        path for path in files if path.name == CHART and path.parent.parent == _ROOT / "charts"
    ]
    vendored = {str(mapping_in(text(files, path)).get("name")) for path in subcharts}
    declared = dependencies_in(text(files, _ROOT / CHART), text(files, _ROOT / "requirements.yaml"))
    parents = (*parents, real_path(folder))
    missing = MissingDependencies()

    for number, (name, repository) in enumerate(declared.items()):
        if name in vendored:
            continue

        is_local = not repository or repository.startswith("file://")
        source = joined(folder, repository.removeprefix("file://") or f"charts/{name}")
        if is_local and os.path.isfile(source / CHART) and real_path(source) not in parents:  # noqa: PTH113
            subchart = read(source)
            nested = add_dependencies(subchart, source, parents)
            missing.local += nested.local
            missing.remote += nested.remote
        else:
            subchart = {_ROOT / CHART: f"apiVersion: v2\nname: {name}\nversion: 0.0.0\n".encode()}
            is_lost = is_local and not _may_be_provided(source, is_packaged=not repository)
            if is_lost:
                missing.local.append(name)
            else:
                missing.remote.append(name)

        for path, content in subchart.items():
            files[_ROOT / "charts" / f"dependency-{number}" / path] = content
    return missing


def _may_be_provided(source: Path, *, is_packaged: bool) -> bool:
    """Whether a build step or a submodule may add a local dependency."""
    if is_packaged and may_be_added_later(source.with_name(f"{source.name}-0.0.0.tgz")):
        return True
    return may_be_added_later(source / CHART)


def for_any_cluster(files: Files) -> Files:
    """Returns the chart without ``kubeVersion``, which helm would compare with a version of its own choice."""
    chart, count = re.subn(r"(?m)^kubeVersion: *[^\s>|].*$", "", text(files, _ROOT / CHART))
    if not count:
        return files
    return {**files, _ROOT / CHART: chart.encode()}


def only_parsed(files: Files) -> Files:
    """Returns a chart whose templates helm parses, but does not execute: their names start with an underscore."""
    copy: Files = {}
    for path, content in files.items():
        is_executed = is_template(files, path) and not path.name.startswith(("_", "."))
        copy[path.with_name(f"_unused_{path.name}") if is_executed else path] = content
    return copy
