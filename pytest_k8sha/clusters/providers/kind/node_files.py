"""Reads and writes the files of volumes and containers with the programs of a node container."""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.kind.node_processes import NodeProcesses
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.kubernetes.image_names import split_image
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.runtime import processes

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.clusters.providers.kind.images import Images
    from pytest_k8sha.core.kubernetes.objects import Object

_TAR = ("tar", "--numeric-owner", "--xattrs", "--acls", "--file=-")
_CREATE = ("--create", "--sparse", "--anchored", "--exclude=./lost+found", ".")
_EXTRACT = ("--extract", "--same-owner", "--same-permissions")
_CHANGED = 100
_DETECT_CHANGES = f'"$@"; code=$?; [ $code != 1 ] || code={_CHANGED}; exit $code'
"""GNU tar exits with 1 if files changed while it read them, and so does the engine if the node does not run."""

# The archive is streamed, since a volume may not fit into memory.
_TO_FILE = 'file=$1; shift; exec "$@" > "$file"'
_FROM_FILE = 'file=$1; shift; exec "$@" < "$file"'

_FIRST_ENTRY = '[ ! -e "$1" ] || find "$1/" -mindepth 1 -maxdepth 1 ! -name lost+found -print -quit'
_MOUNT_POINT = """
for directory in /var/lib/kubelet/pods/"$1"/volumes/*/"$2"; do
  for candidate in "$directory" "$directory/mount"; do
    if mountpoint -q "$candidate"; then echo "$candidate"; exit; fi
  done
done
"""
"""A CSI volume is mounted one level deeper than the others."""


class NodeFiles:
    """Implements `pytest_k8sha.experiments.backups.volumes.node_access.NodeAccess`."""

    def __init__(self, images: Images, cluster: str) -> None:
        self._images = images
        self._engine = images.engine
        self._cluster = cluster

    @cached_property
    def pause_image(self) -> str:
        running = [node.name for node in self._engine.nodes(self._cluster) if node.running]
        for node in running:
            for image in sorted(self._images.on(node)):
                if split_image(image).base_name == "pause":
                    return image
        raise EnvironmentFailure(f"no node of the kind cluster {self._cluster} has a pause image")

    def run(self, node: str, script: str, *arguments: str, timeout: float) -> processes.Completed:
        command = _shell(script, *arguments)
        return self._engine.execute(node, *command, timeout=timeout, check=False)

    def container_root(self, node: str, container_id: str) -> str:
        return f"/proc/{NodeProcesses(self._engine).main_pid(node, container_id)}/root"

    def mount_point(self, pod: Object, volume: str) -> str:
        command = _shell(_MOUNT_POINT, pod["metadata"]["uid"], volume)
        directory = self._engine.execute(pod["spec"]["nodeName"], *command).stdout.strip()
        if not directory:
            raise EnvironmentFailure(f"the volume {volume} is not mounted for pod {name_of(pod)}")
        return directory

    def is_empty(self, node: str, directory: str) -> bool:
        return not self._engine.execute(node, *_shell(_FIRST_ENTRY, directory)).stdout

    def pack(self, node: str, directory: str, archive: Path, timeout: float) -> bool:
        tar = _shell(_DETECT_CHANGES, *_TAR, "--directory", directory, *_CREATE)
        command = _shell(_TO_FILE, str(archive), self._engine.name, "exec", node, *tar)
        done = processes.run(command, timeout=timeout, check=False)
        if done.code not in {0, _CHANGED}:
            reason = done.stderr.strip()[-500:]
            raise EnvironmentFailure(f"{directory} on node {node} cannot be copied: {reason}")
        return done.code == 0

    def unpack(self, node: str, directory: str, archive: Path, timeout: float) -> None:
        # The kubelet creates the directory of a hostPath volume only when a pod starts.
        self._engine.execute(node, "mkdir", "-p", "--", directory)

        tar = (*_TAR, "--directory", directory, *_EXTRACT)
        command = _shell(_FROM_FILE, str(archive), self._engine.name, "exec", "-i", node, *tar)
        processes.run(command, timeout=timeout)


def _shell(script: str, *arguments: str) -> list[str]:
    return ["sh", "-c", script, "sh", *arguments]
