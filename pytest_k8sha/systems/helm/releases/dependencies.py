"""Adds the missing dependencies to a copy of a chart, with ``helm dependency build``."""

from __future__ import annotations

import re
import shutil
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core import commands, files, yaml_io
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.systems.helm.releases import chart_file, chart_inputs, downloads, folders

if TYPE_CHECKING:
    from pytest_k8sha.systems.helm.releases.chart_file import Dependency

_PACKAGE = re.compile(rf"(.+?)-({chart_file.EXACT_VERSION.pattern})\.tgz")


@dataclass(frozen=True)
class _Subchart:
    """A folder or a package in ``charts/``."""

    path: Path
    name: str
    version: str


def complete(
    chart: Path, folder: Path, *, spare: Path | None = None, parents: tuple[Path, ...] = ()
) -> Path:
    """Returns the chart itself if it has all its dependencies, and otherwise a copy that has them.

    ``spare`` is another version of the chart. What it has of the same dependencies is not downloaded again.
    """
    chart = chart.resolve()
    metadata = chart_file.read(chart)
    if chart in parents:
        remedy = "remove one of the file:// dependencies that form the cycle"
        raise UsageError("the chart depends on itself", value=metadata.name, remedy=remedy)

    parents = (*parents, chart)
    subcharts = _subcharts(chart, folder)
    present = {each: _find(each, subcharts, chart) for each in metadata.dependencies}
    missing = [dependency for dependency, path in present.items() if path is None]
    if not missing:
        return chart

    # Nobody can correct the lock file of an earlier version, and Helm does not read that of a dependency.
    if spare is None and len(parents) == 1:
        chart_file.check_lock(chart)

    # Helm would load an outdated package beside the new one.
    names = {dependency.name for dependency in missing}
    same_name = {subchart.path for subchart in subcharts if subchart.name in names}
    copy = folders.copy(chart, folder, without=same_name.difference(present.values()))
    target = copy / "charts"
    target.mkdir(exist_ok=True)

    wanted = []
    for dependency in missing:
        package = _spare_package(dependency, spare, folder) if spare else None
        if package:
            shutil.copyfile(package, target / package.name)
        else:
            wanted.append(_with_source(dependency, folder, parents))

    for group in _by_protocol(wanted):
        for package in _build(group, metadata, folder):
            package.replace(target / package.name)
    return copy


def _by_protocol(wanted: list[Dependency]) -> list[list[Dependency]]:
    """Plain HTTP is an option of the whole command, and must not apply to another registry."""
    plain = [item for item in wanted if downloads.is_local_registry(item.repository)]
    others = [item for item in wanted if item not in plain]
    return [group for group in (plain, others) if group]


def _subcharts(chart: Path, folder: Path) -> list[_Subchart]:
    subcharts = []
    for path in sorted(chart.glob("charts/[!_.]*")):  # Helm ignores the other names
        match = _PACKAGE.fullmatch(path.name)
        if match:
            subcharts.append(_Subchart(path, match[1], match[2]))
            continue

        content = path
        if path.suffix == ".tgz":
            content = folders.unpack(path, folder, folders.shown(path))
        if chart_file.is_chart(content):
            metadata = chart_file.read(content)
            subcharts.append(_Subchart(path, metadata.name, metadata.version))
    return subcharts


def _find(dependency: Dependency, subcharts: list[_Subchart], chart: Path) -> Path | None:
    """Returns the subchart that provides a dependency."""
    for subchart in subcharts:
        if subchart.name == dependency.name and not _is_outdated(subchart, dependency, chart):
            return subchart.path
    return None


def _is_outdated(subchart: _Subchart, dependency: Dependency, chart: Path) -> bool:
    """Returns whether a package is left from an earlier build. It would hide the change under test."""
    if subchart.path.is_dir() or not dependency.repository:  # the user maintains it
        return False

    source = dependency.folder(chart)
    if source:
        return chart_inputs.last_change(source) > subchart.path.stat().st_mtime

    pinned = dependency.pinned.removeprefix("v")
    return bool(pinned) and pinned != subchart.version.removeprefix("v")


def _spare_package(dependency: Dependency, spare: Path, folder: Path) -> Path | None:
    # The content of a folder can change while its version stays the same.
    if dependency.folder(spare) or not chart_file.is_chart(spare):
        return None
    if dependency not in chart_file.read(spare).dependencies:
        return None

    path = _find(dependency, _subcharts(spare, folder), spare)
    return path if path and path.is_file() else None


def _with_source(dependency: Dependency, folder: Path, parents: tuple[Path, ...]) -> Dependency:
    """Returns a dependency of the last of ``parents`` in a form that Helm can build in any folder."""
    chart = parents[-1]
    source = dependency.folder(chart)
    if dependency.repository and not source:
        return dependency

    if not source or not chart_file.is_chart(source):
        raise UsageError(
            f"the dependency {dependency.name} of the chart {chart_file.read(chart).name} does not exist",
            value=dependency.repository or f"charts/{dependency.name}",
            remedy="add the chart there, or correct its repository in Chart.yaml; if it is a Git submodule, check that "
            "out with its whole history",
        )

    # Helm does not build the dependencies of a dependency.
    completed = complete(source, folder, parents=parents)
    return replace(dependency, repository=f"file://{completed}", locked="")


def _build(wanted: list[Dependency], metadata: chart_file.ChartFile, folder: Path) -> list[Path]:
    """Returns the packages of these dependencies.

    Helm builds them for an empty chart. With the real one it would download all dependencies again, and its lock file
    would require the user to add each repository.
    """
    entries = []
    for index, dependency in enumerate(wanted):
        entry = {
            "name": dependency.name,
            "version": _constraint(dependency),
            "repository": dependency.repository,
            "alias": f"dependency{index}",  # two versions of one chart need different names
        }
        entries.append(entry)

    empty = folders.new(folder)
    content = {"apiVersion": "v2", "name": "empty", "version": "1.0.0", "dependencies": entries}
    files.write(empty / chart_file.NAME, yaml_io.dump(content))

    sources = [dependency.repository for dependency in wanted]
    access = downloads.repository_options(sources, folder, "dependency build")
    argv = commands.argv("helm dependency build {} {}", empty, access)
    downloads.run(
        argv, f"the dependencies of {metadata.name} {metadata.version} cannot be built", sources
    )
    return sorted(empty.glob("charts/*.tgz"))


def _constraint(dependency: Dependency) -> str:
    """Returns the version to ask for. Helm finds none if the locked version is outside the declared range."""
    declared = dependency.version or "*"
    if dependency.pinned in {"", declared}:
        return declared

    ranges = declared.split("||")
    return " || ".join(f"{allowed.strip()}, ={dependency.pinned}" for allowed in ranges)
