"""Lists the files that a drill reads, so that its record shows what was tested."""

# An argument of a command may be too long for a path. `Path.is_file` then raises, and `os.path` does not.
# ruff: noqa: PTH110, PTH112, PTH113, PTH114

from __future__ import annotations

import os
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from itertools import pairwise
from os.path import exists, isdir, isfile, islink
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.verbs.sources import CHART
from pytest_k8sha.core import clock, plan_file
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.yaml_io import SUFFIXES
from pytest_k8sha.drills import digests
from pytest_k8sha.drills.digests import CREDENTIALS
from pytest_k8sha.drills.spec import DrillStep, walk
from pytest_k8sha.experiments.backups import plan as restore_plan
from pytest_k8sha.experiments.failover import plan as failover_plan
from pytest_k8sha.lint.sources import unrendered

if TYPE_CHECKING:
    from pytest_k8sha.clusters.spec import ClusterSpec
    from pytest_k8sha.drills.continuity.drill_record import InputFile
    from pytest_k8sha.drills.drill import Drill

_Files = Iterator[tuple[Path, str]]
"""Paths, each with what the drill uses it for."""

MAX_FOLDER_ENTRIES = 2000
"""A folder with more files and subfolders is listed without them."""
MAX_SECONDS = 30.0
"""After this time, the remaining files are listed without a digest."""

_ARGUMENT = "argument of a command"
_IMAGE_BUILD = "image build"
_BACKUP = "backup"
_MANIFEST_OPTIONS = {"-f", "--filename", "-k", "--kustomize"}
_GENERATED_FOLDERS = {"__pycache__", "node_modules", "k8sha-out"}


def collect(drill: Drill) -> tuple[InputFile, ...]:
    """Returns each file that a drill refers to with its digest, sorted by path."""
    purposes = _purposes(drill)
    deadline = clock.now() + MAX_SECONDS

    # Backups and build contexts come last, so that they cannot use up the time of the manifests.
    names = sorted(purposes, key=lambda name: purposes[name] in {_BACKUP, _IMAGE_BUILD})

    files = []
    for name in names:
        if clock.now() < deadline:
            files.append(digests.describe(drill.path.parent / name, name, purposes[name]))
        else:
            files.append(digests.not_read(name, purposes[name]))
    return tuple(sorted(files, key=lambda file: file.path))


def changed(before: Iterable[InputFile], after: Iterable[InputFile]) -> list[str]:
    """Returns the paths of the files that were added or removed, or that have another digest."""
    old = {file.path: file.sha256 for file in before}
    new = {file.path: file.sha256 for file in after}

    paths = old.keys() ^ new.keys()
    for path in old.keys() & new.keys():
        if old[path] and new[path] and old[path] != new[path]:
            paths.add(path)
    return sorted(paths)


def changed_while_running(drill: Drill, at_start: Iterable[InputFile]) -> list[str]:
    """Returns the paths of the files that no longer have their digest from the start."""
    paths = []
    for file in at_start:
        # An argument may be the command's output, and images are built before the first step.
        if not file.sha256 or file.purpose in {_ARGUMENT, _IMAGE_BUILD}:
            continue
        if digests.describe(drill.path.parent / file.path, file.path, file.purpose) != file:
            paths.append(file.path)
    return paths


def _purposes(drill: Drill) -> dict[str, str]:
    """Returns what each file is used for, by its path in the record."""
    purposes: dict[str, str] = {}
    for path, purpose in _of_drill(drill):
        # A folder is yielded only if its files could not be listed.
        if not (isfile(path) or isdir(path)):
            continue

        name = drill.recorded_path(path)
        is_incidental = purposes.get(name) in {_ARGUMENT, _IMAGE_BUILD}
        if name not in purposes or is_incidental or purpose == CREDENTIALS:
            purposes[name] = purpose

    purposes.pop(drill.path.name, None)  # the record has its digest already
    return purposes


def _of_drill(drill: Drill) -> _Files:
    spec = drill.spec
    folder = drill.path.parent
    if spec.bia:
        yield folder / spec.bia, "BIA"
    if spec.fleet:
        yield folder / spec.fleet, "fleet"
    if drill.fleet_override:
        yield drill.fleet_override, "fleet"
    if drill.failover:
        yield from _of_failover_plan(drill.failover)

    for receiver in spec.notify:
        yield from _of_secret_reference(receiver, folder)
    for order in drill.clusters.values():
        yield from _of_cluster(order, folder)
    for _, step in walk(spec):
        yield from _of_step(step, folder)
        for reference in step.verify or ():
            if reference not in drill.check_nodes:
                yield from _of_tests(folder / drill.node_id(reference).partition("::")[0])


def _of_secret_reference(reference: str, folder: Path) -> _Files:
    if reference.startswith("file:"):
        yield folder / reference.removeprefix("file:"), CREDENTIALS


def _of_cluster(order: ClusterSpec, folder: Path) -> _Files:
    if order.keys.get("kubeconfig"):
        yield folder / order.keys["kubeconfig"], CREDENTIALS
    for path in order.apply:
        yield from _of_manifests(path)
    for context in order.build.values():
        yield from _below(context, _IMAGE_BUILD)
    for tenant in order.tenants:
        for path in filter(None, [tenant.template, *tenant.overlays]):
            yield from _of_manifests(path)

    for path in order.chaos_mesh.paths if order.chaos_mesh else []:
        yield from _of_manifests(path)

    if order.restore:
        yield from _of_restore_plan(order.restore)


def _of_restore_plan(path: Path) -> _Files:
    yield path, "restore plan"

    with suppress(K8shaError):  # a step that needs the plan reports its errors
        for field, file in plan_file.paths(restore_plan.load(path)):
            # Its folders are not listed: they hold all backups and records, and grow every day.
            if isfile(file):
                has_keys = field[-1] == "config"  # that of a backup tool
                yield file, CREDENTIALS if has_keys else "file of the restore plan"


def _of_failover_plan(path: Path) -> _Files:
    yield path, "failover plan"

    plan = failover_plan.load(path)
    for field, file in plan_file.paths(plan):
        purpose = CREDENTIALS if field[-1] in {"secret", "token"} else "file of the failover plan"
        yield path.parent / file, purpose

    actions = []
    orders = plan.mechanism.orders
    if orders:
        actions += [orders.status, orders.switch, orders.drain, orders.failback]
    for member in plan.members.values():
        for loss in filter(None, [member.workload, member.path, member.answers]):
            actions += [loss.lose, loss.restore]

    for action in actions:
        yield from _of_command(action, path.parent)


def _of_step(step: DrillStep, folder: Path) -> _Files:
    if step.apply:
        yield from _of_manifests(folder / step.apply)
    if isinstance(step.experiment, Path):
        yield from _below(folder / step.experiment, "experiment")
    if step.workflow and step.workflow.file:
        yield from _below(folder / step.workflow.file, "workflow")
    if step.recover:
        yield from _of_restore_plan(folder / step.recover.plan)
    if step.query:
        yield from _of_secret_reference(step.query.token, folder)
    if step.command:
        yield from _of_command(step.command, folder)

    for _, backup in plan_file.paths(step.restore):
        yield from _below(folder / backup, _BACKUP)


def _of_tests(path: Path) -> _Files:
    """Yields the Python files at a path, and the conftest.py next to it."""
    if not exists(path):
        return

    yield path.parent / "conftest.py", "test"
    yield from _below(path, "test", {".py"})


def _of_command(argv: list[str], folder: Path) -> _Files:
    """Yields a program that is given by its path, and the arguments that may be paths."""
    if "/" in argv[0]:
        yield folder / argv[0], "script"

    for previous, argument in pairwise(argv):
        option, _, value = argument.rpartition("=")  # such as --filename=k8s
        path = folder / value
        names_manifests = (option or previous) in _MANIFEST_OPTIONS or isfile(path / CHART)
        if names_manifests and isdir(path):
            yield from _of_manifests(path)
        elif path.suffix in {".sh", ".py"}:
            yield path, "script"
        elif isfile(path):
            yield path, _ARGUMENT


def _of_manifests(path: Path) -> _Files:
    """Yields the files of a kustomization with its bases, of a chart, or of plain manifests."""
    if unrendered.kustomization_in(path):
        yield from _of_kustomization(path)
    elif isfile(path / CHART):
        yield from _below(path, "chart")
    else:
        yield from _below(path, "manifests", SUFFIXES, all_folders=True)


def _of_kustomization(folder: Path) -> _Files:
    package = next(unrendered.Package.of(folder))
    for file in package.inputs:
        yield file, "kustomization"
    for file in package.kustomizations:
        yield from _of_secret_generators(file)


def _of_secret_generators(kustomization: Path) -> _Files:
    """Yields the files from which a kustomization generates Secrets."""
    content = unrendered.mapping_in(unrendered.text_of(kustomization))
    with suppress(AttributeError, TypeError, ValueError):  # kustomize reports a malformed generator
        for generator in content.get("secretGenerator") or ():
            if generator.get("literals"):
                yield unrendered.real_path(kustomization), CREDENTIALS

            for key in ("files", "envs"):
                for source in generator.get(key) or ():
                    file = kustomization.parent / source.rpartition("=")[2]  # KEY=PATH, or PATH
                    yield unrendered.real_path(file), CREDENTIALS


def _below(
    path: Path, purpose: str, suffixes: Collection[str] = (), *, all_folders: bool = False
) -> _Files:
    """Yields a file, or the files below a folder. Yields a folder itself if it is too large, unreadable or a link.

    Without ``all_folders``, skips hidden folders such as .git, and generated ones.
    """
    if not isdir(path):
        yield path, purpose
        return

    found = []
    errors: list[OSError] = []
    entries = 0
    for parent, folders, names in os.walk(path, onerror=errors.append):
        entries += len(folders) + len(names)
        if entries > MAX_FOLDER_ENTRIES:
            yield path, purpose
            return

        if not all_folders:
            visible = {name for name in folders if not name.startswith(".")}
            folders[:] = visible - _GENERATED_FOLDERS

        for name in folders:
            if islink(Path(parent, name)):  # it may form a loop
                found.append(Path(parent, name))
        for name in names:
            if not suffixes or Path(name).suffix.lower() in suffixes:
                found.append(Path(parent, name))

    found += [Path(error.filename) for error in errors]
    for entry in found:
        yield entry, purpose
