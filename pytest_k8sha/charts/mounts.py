"""Judges whether each container still finds its data after an upgrade that deletes no volume."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from pathlib import PurePosixPath
from posixpath import join, normpath, relpath
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.charts import differences, pods
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.pod_templates import built_in_template
from pytest_k8sha.core.kubernetes.storage import stateful_set_claim
from pytest_k8sha.lint.containers.pods import Container, Mount, Pod, Scope
from pytest_k8sha.lint.for_systems.system_rules import server_of
from pytest_k8sha.models.workloads.pod_references import references
from pytest_k8sha.models.workloads.state import data_volumes
from pytest_k8sha.models.workloads.workload import Workload
from pytest_k8sha.systems.helm.releases.objects import CLAIM, State

if TYPE_CHECKING:
    from pytest_k8sha.charts.history import History
    from pytest_k8sha.charts.steps import ReleaseStep
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object

_DATA_VARIABLE = re.compile(r"DATA(_?(DIR|DIRECTORY|PATH))?$")
_REMEDY = (
    "Keep the volume, its mountPath and subPath, and the program's data directory as they were, or move the data in "
    "an init container. If the data is no longer needed, record that with `k8sha accept`."
)


class _Location(NamedTuple):
    """A directory of a claim, or without a claim, of the node."""

    claim: Key | None
    path: PurePosixPath

    def __str__(self) -> str:
        volume = f"claim {self.claim.name}" if self.claim else "the node"
        return f"directory {self.path} of {volume}"

    def overlaps(self, other: _Location | None) -> bool:
        if other is None or other.claim != self.claim:
            return False
        return self.path.is_relative_to(other.path) or other.path.is_relative_to(self.path)


def findings(history: History, step: ReleaseStep, reported: Collection[Key]) -> Iterator[Finding]:
    """Yields the data that a container no longer finds, except on the ``reported`` claims.

    A change that may be harmless is named as not evaluated.
    """
    before = _templates(step.before)
    after = _templates(step.after)

    for key in sorted(before.keys() & after.keys()):
        for old, new in _container_pairs(before[key], after[key]):
            for mount in old.mounts:
                location = _locate(old, mount.path)
                if location and location.claim not in reported and _holds_data(step, old, mount):
                    yield from _judge_mount(history, step, old, new, mount)


def _judge_mount(
    history: History, step: ReleaseStep, old: Container, new: Container, mount: Mount
) -> Iterator[Finding]:
    directories = _data_directories(old, new, mount)

    for old_path, new_path in directories or [(mount.path, mount.path)]:
        data = _locate(old, old_path)
        found = _locate(new, new_path)
        if data is None or data == found:
            continue

        doubt = _possible_migration(step, old, new, data, found)
        if not doubt and not directories:
            doubt = _possible_new_path(step, old, new, mount, data)

        workload = Key.of(new.pod.owner)
        subject = data.claim or workload
        text = history.mask(
            f"container {new.name} of {history.names([workload])} has its data in {data}, "
            f"but after the upgrade {new_path} is {found or 'on no claim or hostPath'}"
        )
        if doubt:
            text += f"; whether it still finds the data is unknown, because {doubt}"
            yield history.skipped(subject, text)
        else:
            yield history.failed(subject, text, "claim-abandoned", _REMEDY)


def _possible_migration(
    step: ReleaseStep, old: Container, new: Container, data: _Location, found: _Location | None
) -> str:
    """Returns why the data may have been moved to the new location; empty if nothing moves it."""
    if old.repository != new.repository:
        return "it runs another image"
    if "$" in f"{data}{found}":
        return "the path depends on a variable"

    claim = found.claim if found else None
    source = value_at(step.after.objects.get(claim), "spec.dataSource") if claim else None
    if source and claim not in step.before.objects:
        return "the new claim is filled from a data source"

    known = [(other.repository, other.argv) for other in old.pod.containers]
    for other in new.pod.containers:
        is_new = (other.repository, other.argv) not in known
        copies = any(script.runs("mv", "cp", "rsync", "ln") for script in other.scripts)
        if is_new and (other.is_init or copies) and _mounts_with(other, data):
            return f"container {other.name} may move it"

    # Helm may have deleted a hook by now, so this reads what it has written.
    for write in step.operation.writes:
        is_job = write.is_stored and write.key.kind in {"Job", "Pod"}
        if is_job and data.claim in _needed_by(write.answer):
            return f"{write.key.kind} {write.key.name} may move it"
    return ""


def _possible_new_path(
    step: ReleaseStep, old: Container, new: Container, mount: Mount, data: _Location
) -> str:
    """Returns why a program may no longer look for its data at a mount's path; empty if it still does."""
    paths = [other.path for other in _mounts_with(new, data)]
    if _settings(old, [mount.path, *paths]) != _settings(new, [mount.path, *paths]):
        return "its settings change too"

    if not paths:
        others = [other for pod in _templates(step.after).values() for other in pod.containers]
        is_used = any(_mounts_with(other, data) for other in others if not other.is_init)
        is_removed = new.mount_of(mount.path) is None
        if is_removed and not data.claim:
            return "the directory may belong to the node"
        return "another container still mounts it" if is_used and is_removed else ""

    if old.image != new.image and mount.path not in paths:
        return "its image changes too"

    directory = _server_directory(new)
    is_named = _settings(new, paths) or (directory and data.overlaps(_locate(new, directory)))
    if is_named and mount.path not in paths and not _settings(new, [mount.path]):
        return "its settings already have the new path"

    needed = _needed_by(new.pod.owner)
    changed = needed & differences.changed_data(step, "ConfigMap", "Secret").keys()
    added = needed - _needed_by(old.pod.owner)
    if changed or any(key.kind in {"ConfigMap", "Secret"} for key in added):
        return "a ConfigMap or Secret that it reads changes too"
    return ""


def _data_directories(old: Container, new: Container, mount: Mount) -> list[tuple[str, str]]:
    """Returns each known data directory on a mount, with its path in the new version."""
    pairs = [(_server_directory(old), _server_directory(new))]
    if not all(pairs[0]):
        names = filter(_DATA_VARIABLE.search, old.constants)
        pairs = [(old.value(name), new.value(name)) for name in names]

    directories = []
    for before, after in pairs:
        if before and after and after.startswith("/") and old.mount_of(before) is mount:
            directories.append((before, after))
    return directories


def _server_directory(container: Container) -> str | None:
    server = server_of(container)
    return server.data_directory(container) if server else None


def _settings(container: Container, paths: list[str]) -> list[str]:
    """Returns the arguments, variables and lines of configuration files that contain one of the paths."""
    texts = [*container.argv, container.spec.get("workingDir", "")]
    texts += [f"{name}={value}" for name, value in sorted(container.constants.items())]
    texts += [file.code for file in container.files]

    lines = "\n".join(texts).splitlines()
    return [line for line in lines if any(path in line for path in paths)]


def _locate(container: Container, path: str) -> _Location | None:
    """Returns where a path of a container is stored; None if it is on no claim or hostPath."""
    mount = container.mount_of(normpath(path))
    if mount is None:
        return None

    claim = _claim_of(container.pod, mount)
    root = "/" if claim else value_at(mount.volume, "hostPath.path")
    if not root:
        return None

    directory = join(root, mount.sub_path, relpath(path, mount.path))
    return _Location(claim, PurePosixPath(normpath(directory)))


def _claim_of(pod: Pod, mount: Mount) -> Key | None:
    """Returns the claim of a mount. For a claim template, it is that of the first pod."""
    source = mount.volume.get("persistentVolumeClaim")
    if not source:
        return None

    ordinal = value_at(pod.owner, "spec.ordinals.start") or 0
    name = source.get("claimName") or stateful_set_claim(mount.name, f"{pod.name}-{ordinal}")
    return Key("", CLAIM, pod.namespace, name)


def _holds_data(step: ReleaseStep, container: Container, mount: Mount) -> bool:
    index = container.mounts.index(mount)
    if container.spec["volumeMounts"][index].get("readOnly"):
        return False

    claim = _claim_of(container.pod, mount)
    if claim:
        return claim in step.before.objects

    # Most hostPath volumes have the node's own logs, sockets or devices.
    is_directory = (value_at(mount.volume, "hostPath.type") or "Directory").startswith("Directory")
    if not is_directory or container.pod.owner["kind"] == "DaemonSet":
        return False
    return f"hostPath {mount.name}" in data_volumes(Workload(container.pod.owner))


def _mounts_with(container: Container, data: _Location) -> list[Mount]:
    return [mount for mount in container.mounts if data.overlaps(_locate(container, mount.path))]


def _needed_by(obj: Object) -> set[Key]:
    spec = built_in_template(obj).get("spec") or {}
    return {pods.key_of(reference, Key.of(obj).namespace) for reference in references(spec)}


def _templates(state: State) -> dict[Key, Pod]:
    workloads = state.workloads("CronJob")
    relevant = State(workloads | state.all("ConfigMap"))
    scope = Scope(lambda _, kind: list(relevant.all(kind).values()))
    return {Key.of(pod.owner): pod for pod in scope.pods}


def _container_pairs(before: Pod, after: Pod) -> Iterator[tuple[Container, Container]]:
    """Yields both versions of each container. A renamed one is recognized by its image."""
    old = {item.name: item for item in before.containers if not item.is_init}
    new = {item.name: item for item in after.containers if not item.is_init}
    added = [item for name, item in new.items() if name not in old]

    for name, container in old.items():
        renamed = [item for item in added if item.repository == container.repository]
        if name in new:
            yield container, new[name]
        elif len(renamed) == 1:
            yield container, renamed[0]
