"""Lists the files that a drill reads, so that its record shows what was tested."""

# An argument of a command may be too long for a path. `Path.is_file` then raises, and `os.path` does not.
# ruff: noqa: PTH112, PTH113

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import pairwise
from os.path import isdir, isfile
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.verbs.sources import CHART
from pytest_k8sha.core import plan_file
from pytest_k8sha.disaster_recovery.backup import plan as restore_plan
from pytest_k8sha.disaster_recovery.failover import plan as failover_plan
from pytest_k8sha.drills import digests
from pytest_k8sha.drills.digests import CREDENTIALS
from pytest_k8sha.drills.spec import Step, walk
from pytest_k8sha.rules.lint import unrendered

if TYPE_CHECKING:
    from pytest_k8sha.clusters.spec import ClusterOrder
    from pytest_k8sha.disaster_recovery.continuity.drill_record import InputFile
    from pytest_k8sha.drills.drill import Drill

_Files = Iterator[tuple[Path, str]]
"""Paths, each with what the drill uses it for."""

_ARGUMENT = "argument of a command"
_MANIFEST_OPTIONS = {"-f", "--filename", "-k", "--kustomize"}
_GENERATED_FOLDERS = {"__pycache__", "node_modules", "k8sha-out"}


def collect(drill: Drill) -> tuple[InputFile, ...]:
    """Returns each file that a drill refers to with its digest, sorted by path."""
    purposes: dict[str, str] = {}
    for path, purpose in _of_drill(drill):
        # Reading a device or a pipe could block.
        if not isfile(path):
            continue

        name = drill.recorded_path(path)
        if name not in purposes or purpose == CREDENTIALS:
            purposes[name] = purpose

    purposes.pop(drill.path.name, None)  # the record has its digest already
    folder = drill.path.parent
    return tuple(digests.describe(folder / name, name, purposes[name]) for name in sorted(purposes))


def changed(drill: Drill, recorded: Iterable[InputFile]) -> list[str]:
    """Returns the paths of the recorded files that have changed or are gone."""
    paths = []
    for file in recorded:
        if file.purpose == _ARGUMENT:  # it may be the command's output
            continue
        if digests.describe(drill.path.parent / file.path, file.path, file.purpose) != file:
            paths.append(file.path)
    return paths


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


def _of_secret_reference(reference: str, folder: Path) -> _Files:
    if reference.startswith("file:"):
        yield folder / reference.removeprefix("file:"), CREDENTIALS


def _of_cluster(order: ClusterOrder, folder: Path) -> _Files:
    if order.keys.get("kubeconfig"):
        yield folder / order.keys["kubeconfig"], CREDENTIALS
    for path in order.apply:
        yield from _of_manifests(path)
    for context in order.build.values():
        yield from _below(context, "image build")
    for tenant in order.tenants:
        for path in filter(None, [tenant.template, *tenant.overlays]):
            yield from _of_manifests(path)

    if order.restore:
        yield order.restore, "restore plan"
        # Its folders are not listed: they hold all backups and records, and grow every day.
        for _, path in plan_file.paths(restore_plan.load(order.restore)):
            yield path, "file of the restore plan"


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


def _of_step(step: Step, folder: Path) -> _Files:
    if step.apply:
        yield from _of_manifests(folder / step.apply)
    if isinstance(step.experiment, Path):
        yield from _below(folder / step.experiment, "experiment")
    if step.workflow and step.workflow.file:
        yield from _below(folder / step.workflow.file, "workflow")
    if step.query:
        yield from _of_secret_reference(step.query.token, folder)
    if step.command:
        yield from _of_command(step.command, folder)

    for _, backup in plan_file.paths(step.restore):
        yield from _below(folder / backup, "backup")
    for reference in step.verify or ():
        yield from _of_tests(folder / reference.partition("::")[0])


def _of_tests(path: Path) -> _Files:
    """Yields the Python files at a path, and the conftest.py next to it. The id of a check has none."""
    if not path.exists():
        return

    yield path.parent / "conftest.py", "test"
    for file, purpose in _below(path, "test"):
        if file.suffix == ".py":
            yield file, purpose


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
        else:
            yield path, _ARGUMENT


def _of_manifests(path: Path) -> _Files:
    """Yields the files of a kustomization with its bases, of a chart, or of plain manifests."""
    if unrendered.kustomization_in(path):
        package = next(unrendered.Package.of(path))
        for file in package.inputs:
            yield file, "kustomization"
        for file in package.kustomizations:
            yield from _of_secret_generators(file)
    elif isfile(path / CHART):
        yield from _below(path, "chart")
    else:
        for file in manifests.files_of([path], []):
            yield file, "manifests"


def _of_secret_generators(kustomization: Path) -> _Files:
    """Yields the files from which a kustomization generates Secrets."""
    content = unrendered.mapping_in(unrendered.text_of(kustomization))
    with suppress(AttributeError, TypeError):  # kustomize reports a malformed generator
        for generator in content.get("secretGenerator") or ():
            if generator.get("literals"):
                yield kustomization.resolve(), CREDENTIALS

            for key in ("files", "envs"):
                for source in generator.get(key) or ():
                    file = kustomization.parent / source.rpartition("=")[2]  # KEY=PATH, or PATH
                    yield file.resolve(), CREDENTIALS


def _below(path: Path, purpose: str) -> _Files:
    """Yields a file, or the files below a folder. Skips hidden folders such as .git, and generated ones."""
    yield path, purpose

    for parent, folders, names in os.walk(path):
        visible = {name for name in folders if not name.startswith(".")}
        folders[:] = visible - _GENERATED_FOLDERS
        for name in names:
            yield Path(parent, name), purpose
