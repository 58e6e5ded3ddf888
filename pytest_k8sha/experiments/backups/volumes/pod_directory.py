"""Writes random data to a directory of a running pod, and calculates the checksum of its files."""

from __future__ import annotations

from hashlib import sha256
from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import ImpactRefused, Inconclusive, UsageError
from pytest_k8sha.core.kubernetes import quantity
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.pod_status import container_statuses
from pytest_k8sha.core.model import Impact, nonce
from pytest_k8sha.experiments.backups.volumes import file_digests
from pytest_k8sha.experiments.backups.volumes.node_access import node_access

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.streaming.execute import ExecResult
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.runtime.processes import Completed

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

_TIMEOUT = 600.0
_RESTORE_MARKERS = "./.velero/"
"""Velero adds a file here to each volume that it restores."""

_REFUSE_LINKS = """
root=$1 path=$2
while [ -n "$path" ]; do
  [ ! -L "$root$path" ] || { echo "$path is a symbolic link; pass its target" >&2; exit 1; }
  path=${path%/*}
done
path=$2
shift 2
set -- "$root$path" "$@"
"""
"""Joins the first two arguments. On the node, an absolute link would lead out of the container."""

_FILL = """
cd "$1" && head -c "$3" /dev/urandom > "$2" && chmod 644 "$2" || exit 1
[ "$(id -u)" != 0 ] || chown "$(stat -c %u:%g .)" "$2"
sync "$2" .
"""


class PodDirectory:
    """Uses the node's programs where the provider can, and otherwise those of the container."""

    def __init__(
        self, cluster: ConnectedCluster, pod: Object, path: str, container: str = ""
    ) -> None:
        self._cluster = cluster
        self._pod = pod
        self._path = PurePosixPath(path)
        if not self._path.is_absolute() or ".." in self._path.parts or not self._path.name:
            remedy = "pass the absolute path of a directory below /, such as /data"
            raise UsageError("invalid path", value=path, remedy=remedy)

        self._container = container or _container_that_mounts(pod, self._path)
        self._ids = {
            status["name"]: status.get("containerID") for status in container_statuses(pod)
        }
        if self._container not in self._ids:
            problem = f"pod {name_of(pod)} has no such container"
            raise UsageError(problem, value=self._container, allowed=self._ids)

    def __str__(self) -> str:
        return f"{self._path} in pod {name_of(self._pod)} on cluster {self._cluster.name}"

    def fill(self, size: str | int) -> None:
        """Adds a new file, and flushes it to the disk."""
        count = quantity.parse(size)
        if count < 1 or count.denominator != 1:
            raise UsageError("the size must be a positive number of bytes, such as 1Mi", value=size)

        self._run("written", _FILL, nonce("k8sha-fill"), str(count))

    def checksum(self) -> str:
        """Ignores owners and modes, because the kubelet changes them for an ``fsGroup`` at each mount."""
        tree = file_digests.parse(self._run("read", file_digests.SCRIPT))
        records = [
            f"{name}\0{entry.content}\0"
            for name, entry in sorted(tree.items())
            if entry.content and not name.startswith(_RESTORE_MARKERS)
        ]
        if not records:
            raise AssertionError(f"{self} has no files")
        return sha256("".join(records).encode()).hexdigest()

    def _run(self, action: str, script: str, *arguments: str) -> str:
        """Runs a script with the directory as its first argument, and returns its output."""
        cluster = self._cluster
        arguments = (str(self._path), *arguments)
        nodes = node_access(cluster)
        done: Completed | ExecResult
        remedy = None
        if nodes is None:
            command = ["sh", "-c", script, "sh", *arguments]
            done = cluster.execute(self._pod, command, container=self._container, timeout=_TIMEOUT)
            remedy = "on this cluster, the container needs sh, find and the coreutils, or BusyBox"
        else:
            self._permit()
            node = self._pod["spec"]["nodeName"]
            root = nodes.container_root(node, self._ids[self._container] or "")
            done = nodes.run(node, _REFUSE_LINKS + script, root, *arguments, timeout=_TIMEOUT)

        if done.code:
            reason = done.stderr.strip()[-500:]
            raise Inconclusive(f"{self} cannot be {action}: {reason}", remedy=remedy)
        return done.stdout

    def _permit(self) -> None:
        """Applies the guard's rule for a command in the pod, because the guard does not see the node."""
        cluster = self._cluster
        is_own = cluster.guard.owns(self._pod["metadata"]["namespace"])
        impact = Impact.EXERCISE if is_own else Impact.DISRUPT
        if impact > cluster.ceiling:
            raise ImpactRefused(
                f"access to {self} has the impact {impact}, but the impact ceiling is {cluster.ceiling}",
                remedy="raise the ceiling, or use a pod in the test's namespace",
            )


def _container_that_mounts(pod: Object, path: PurePosixPath) -> str:
    """Returns the container with the closest mount above a path, preferably a writable one, or else the first."""

    def rank(container: Object) -> tuple[int, bool]:
        ranks = [
            (len(PurePosixPath(mount["mountPath"]).parts), not mount.get("readOnly"))
            for mount in container.get("volumeMounts") or ()
            if path.is_relative_to(mount["mountPath"])
        ]
        return max(ranks, default=(0, False))

    return str(max(pod["spec"]["containers"], key=rank)["name"])
