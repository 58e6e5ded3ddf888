"""The option ``disk``: each node keeps its PersistentVolumes on a loop device, so that its pods can lose power.

The device's image file has only what was synced; the rest is in the page cache above it. So a copy of the file is what
a disk holds after a power loss. The steps of one are `pause`, `copy`, `revert` and `finish`; see `disk.sh`.
A node has one loop device, and a second one from `copy` to `finish`.
"""

from __future__ import annotations

from collections.abc import Collection
from pathlib import Path, PurePosixPath
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.kind.node_processes import plain
from pytest_k8sha.core.errors import EnvironmentFailure, Inconclusive
from pytest_k8sha.core.kubernetes.objects import value_at

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.kind.engine import Engine
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.runtime.processes import Completed

VOLUMES = PurePosixPath("/var/local-path-provisioner")
"""Where the disk is mounted: kind's default StorageClass creates a directory here for each volume."""

_DISK_CHANGED = 75
"""The exit code of the script for `DiskChanged`."""
_TIMEOUT = 300.0


class DiskChanged(Inconclusive):
    """The kernel wrote cached data to the disk at the moment of the power loss, so the copy has too much."""


class NodeDisks:
    """The disks of a cluster's nodes. The steps of a power loss raise `Inconclusive` if they fail."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine

    def create(self, node: str, size: int) -> None:
        """Mounts a new disk of ``size`` bytes. Raises `EnvironmentFailure` with the reason if that is impossible."""
        done = self._run(node, "create", str(size))
        if done.code:
            raise EnvironmentFailure(
                f"node {node} cannot have a disk on a loop device: {done.stderr.strip()}",
                remedy="omit the option disk, which only a power loss needs, or use another machine or node image",
            )

    def pause(self, node: str, containers: Collection[str], *, mark_first: bool) -> None:
        """Pauses the containers with these ids, and until the end of `copy` all others that use the disk.

        With ``mark_first``, the marker that is not synced is older than their last writes. So `copy` also notices if
        the whole cache was written out just before the pause.
        """
        when = "before" if mark_first else "after"
        self._step(node, "pause", when, *map(plain, containers))

    def copy(self, node: str) -> None:
        """Copies the disk, and checks that the copy has a synced marker and lacks one that was not synced. Raises
        `DiskChanged`."""
        self._step(node, "copy")

    def revert(self, node: str, directories: Collection[str]) -> None:
        """Replaces the files of volumes, given by their `directory_of`, with those of the copy."""
        self._step(node, "revert", *directories)

    def finish(self, node: str) -> None:
        """Removes the copy. Kills the paused containers after `revert`, and otherwise resumes them. Idempotent."""
        self._step(node, "finish")

    def _step(self, node: str, step: str, *arguments: str) -> None:
        done = self._run(node, step, *arguments)
        if done.code:
            error_type = DiskChanged if done.code == _DISK_CHANGED else Inconclusive
            raise error_type(f"the power loss on node {node} failed: {done.stderr.strip()[-500:]}")

    def _run(self, node: str, *arguments: str) -> Completed:
        script = Path(__file__).with_name("disk.sh").read_text()
        command = ("bash", "-c", script, "disk.sh", *arguments)
        return self._engine.execute(node, *command, timeout=_TIMEOUT, check=False)


def directory_of(volume: Object) -> str:
    """Returns the name of a PersistentVolume's directory on its node's disk; empty if it is stored elsewhere."""
    path = value_at(volume, "spec.hostPath.path") or value_at(volume, "spec.local.path") or ""
    directory = PurePosixPath(path)
    return directory.name if directory.parent == VOLUMES and directory.name != ".." else ""
