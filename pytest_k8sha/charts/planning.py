"""Plans the upgrades of a chart: one case for each values file."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, replace
from pathlib import Path

from pytest_k8sha.charts.case import TIMEOUT, UpgradeCase
from pytest_k8sha.charts.input_errors import InputErrors
from pytest_k8sha.charts.previous_version import Finder, Previous
from pytest_k8sha.clusters.verbs.sources import read as read_manifests
from pytest_k8sha.core.errors import FileProblem, FileProblems, UsageError
from pytest_k8sha.core.kubernetes.names import is_subdomain
from pytest_k8sha.systems.helm.releases import chart_file, folders, sources
from pytest_k8sha.systems.helm.releases.configuration import Chart, Configuration
from pytest_k8sha.systems.helm.releases.values import Values
from pytest_k8sha.systems.helm.releases.values import options as values_options
from pytest_k8sha.systems.helm.releases.values import read as read_values

CI_VALUES = "ci/*values.yaml"


@dataclass(frozen=True)
class _Variant:
    """The values of one case. Without any field, they are the defaults of the chart."""

    name: str = ""
    options: tuple[str, ...] = ()
    file: Path | None = None
    in_chart: Path | None = None
    """The path of the file within the chart, if it is a part of it."""


def cases(
    chart: str | Path,
    folder: Path,
    *,
    search: Sequence[Path] = (),
    version: str = "",
    repo: str = "",
    previous: str | Path = "",
    values: Sequence[Values] = (),
    previous_values: Sequence[Values] = (),
    options: Sequence[str] = (),
    previous_options: Sequence[str] | None = None,
    release: str = "",
    manifests: Sequence[str | Path] = (),
    timeout: float = TIMEOUT,
) -> list[UpgradeCase]:
    """Returns a case for each of ``values``, or else for each ``ci/*values.yaml``, or else for the defaults.

    Users keep their values, so the old content of each changed or removed ``ci`` file is a further case.

    A library chart has no case. For the previous version, ``previous_values`` replace the values of each case, and
    ``previous_options`` replace ``options``. For a local chart, ``repo`` has the previous version.

    Raises a `K8shaError` with all errors of the input.
    """
    path = sources.local_path(chart, search, repo=repo)
    errors = InputErrors()

    new = None
    with errors.collect():
        if path and _is_library(path):  # its dependencies need not be built
            return []
        new = sources.resolve(
            chart, folder, version=version, repo="" if path else repo, search=search
        )
        if _is_library(new.path):
            return []

    # The user's files are in the user's folder, and not in the copy that has the dependencies.
    home = path if path and path.is_dir() else None
    if new is not None:
        home = home or new.path
    variants = _variants(values, home, folder, search, errors)

    with errors.collect():
        _check_release(release)
    with errors.collect():
        manifest_paths = _manifest_paths(manifests, search)
    with errors.collect():
        override = values_options(folder, previous_values, {}, search) if previous_values else None

    if new is not None:
        files = [variant.file for variant in variants if variant.file]
        finder = Finder(
            reference=str(chart),
            path=path,
            new=new,
            repo=repo,
            folder=folder,
            search=search,
            files=files,
        )
        with errors.collect():
            earlier = finder.named(previous) if previous else finder.default()

    errors.raise_any()
    assert new is not None  # noqa: S101 - otherwise there was an error

    old_options = options if previous_options is None else previous_options
    planned = []
    for variant in variants:
        old, why_no_old = _old_configuration(earlier, variant, override, old_options, folder)
        case = UpgradeCase(
            release=release or sources.release_name(new),
            new=Configuration(new, (*variant.options, *options)),
            old=old,
            why_no_old=why_no_old,
            values_name=variant.name,
            manifests=manifest_paths,
            timeout=timeout,
        )
        planned.append(case)

    # With values of its own for the previous version, the caller says how users migrate.
    if earlier.chart and override is None:
        for variant in _outdated_ci_files(earlier.chart, variants, with_removed=not values):
            kept, _ = _old_configuration(earlier, variant, None, (), folder)
            if kept:
                planned.append(_with_old_values(planned[0], variant, kept, old_options, options))
    return planned


def _with_old_values(
    case: UpgradeCase,
    variant: _Variant,
    kept: Configuration,
    old_options: Sequence[str],
    new_options: Sequence[str],
) -> UpgradeCase:
    """Returns a case in which both versions get the values that a user has ``kept`` from the previous one."""
    old = Configuration(kept.chart, (*kept.options, *old_options))
    new = Configuration(case.new.chart, (*kept.options, *new_options))
    name = variant.name
    return replace(case, old=old, new=new, why_no_old="", values_name=name, keeps_old_values=True)


def _outdated_ci_files(
    old: Chart, variants: list[_Variant], *, with_removed: bool
) -> list[_Variant]:
    """Returns the ``ci`` files of the previous version that the variants have with other values, or lack."""
    current = {variant.in_chart: variant.file for variant in variants}
    outdated = []
    for file in filter(Path.is_file, _ci_files(old.path)):
        in_chart = file.relative_to(old.path)
        successor = current.get(in_chart)
        is_outdated = read_values(file) != read_values(successor) if successor else with_removed
        if is_outdated:
            outdated.append(_Variant(f"the old {in_chart}", in_chart=in_chart))
    return outdated


def _is_library(path: Path) -> bool:
    return chart_file.is_chart(path) and chart_file.read(path).is_library


def _variants(
    values: Sequence[Values],
    home: Path | None,
    folder: Path,
    search: Sequence[Path],
    errors: InputErrors,
) -> list[_Variant]:
    """Returns the values of each case. ``home`` is the folder of the chart."""
    if not values and home:
        values = _ci_files(home)
    if not values:
        return [_Variant()]

    # A file of a published chart can be named only by its path within the chart.
    if home:
        search = [*search, Path.cwd(), home]

    variants = []
    for number, item in enumerate(values, start=1):
        with errors.collect():
            options = values_options(folder, [item], {}, search)
            file = None if isinstance(item, Mapping) else folders.find(item, search)
            if file:
                variants.append(_file_variant(file, options, home))
            else:
                variants.append(_Variant(f"values {number}", options))
    return variants


def _file_variant(file: Path, options: tuple[str, ...], home: Path | None) -> _Variant:
    # The last part stays, because a link can have had another target in the previous version.
    real = file.parent.resolve() / file.name
    for path in (real, file):
        if home and path.is_relative_to(home) and ".." not in path.parts:
            in_chart = path.relative_to(home)
            return _Variant(str(in_chart), options, real, in_chart)
    return _Variant(folders.shown(real), options, real)


def _ci_files(chart: Path) -> list[Path]:
    # Editors and macOS leave hidden files with the same ending.
    return sorted(path for path in chart.glob(CI_VALUES) if not path.name.startswith("."))


def _old_configuration(
    previous: Previous,
    variant: _Variant,
    override: tuple[str, ...] | None,
    options: Sequence[str],
    folder: Path,
) -> tuple[Configuration | None, str]:
    """Returns what a case installs first, or why there is nothing."""
    chart = previous.chart
    if chart is None:
        return None, previous.why_none
    if _is_library(chart.path):
        return None, f"{chart} is a library chart"
    if override is not None:
        return Configuration(chart, (*override, *options)), ""

    own_file = _own_file(chart, previous, variant)
    if own_file:
        revision = previous.revision
        with revision.naming_files(chart.origin) if revision else nullcontext():
            own_options = values_options(folder, [own_file], {})
        return Configuration(chart, (*own_options, *options)), ""

    # A new file usually tests a new feature, with which the previous version was never installed.
    is_ci_file = variant.in_chart is not None and variant.in_chart.match(CI_VALUES)
    if is_ci_file and _ci_files(chart.path):
        return None, f"{chart} does not have {variant.name}"
    return Configuration(chart, (*variant.options, *options)), ""


def _own_file(chart: Chart, previous: Previous, variant: _Variant) -> Path | None:
    """Returns the previous version of a values file, if there is one."""
    if variant.in_chart:
        path = chart.path / variant.in_chart
    elif variant.file and previous.revision:
        path = previous.revision.copy(variant.file)
    else:
        return None
    return path if path.is_file() else None


def _check_release(release: str) -> None:
    if not release:
        return

    if not is_subdomain(release) or len(release) > sources.LONGEST_RELEASE:
        remedy = f"use at most {sources.LONGEST_RELEASE} lowercase letters and digits, with hyphens between them"
        raise UsageError("the name of the release is invalid", value=release, remedy=remedy)


def _manifest_paths(manifests: Sequence[str | Path], search: Sequence[Path]) -> tuple[Path, ...]:
    """Returns the absolute paths of valid manifests. Raises `FileProblems`."""
    paths = []
    problems = []
    for name in manifests:
        path = folders.find(name, search)
        if path is None:
            message = "does not exist; pass the path of a manifest"
            problems.append(FileProblem(str(name), 0, "", message))
            continue

        paths.append(path)
        try:
            read_manifests([path], folders=[path.parent], namespace=lambda: "default")
        except FileProblems as error:
            problems += error.problems

    if problems:
        raise FileProblems(problems)
    return tuple(paths)
