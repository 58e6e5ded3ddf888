"""Access to the files of volumes and containers from their node, which a provider may offer."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.runtime.processes import Completed


class NodeAccess(Protocol):
    """What the method ``node_files`` of a provider returns. The caller checks the impact ceiling."""

    @property
    def pause_image(self) -> str:
        """An image that every node has, and whose container does nothing."""

    def run(self, node: str, script: str, *arguments: str, timeout: float) -> Completed:
        """Runs a shell script as root, and returns its result whatever the exit code."""

    def container_root(self, node: str, container_id: str) -> str:
        """Returns the directory in which the node sees the files of a running container, with its mounts."""

    def mount_point(self, pod: Object, volume: str) -> str:
        """Returns where the kubelet has mounted a PersistentVolume for a pod."""

    def is_empty(self, node: str, directory: str) -> bool:
        """Whether a directory is absent, or has nothing but ``lost+found``."""

    def pack(self, node: str, directory: str, archive: Path, timeout: float) -> bool:
        """Writes a directory to an archive on this machine. Returns False if files changed meanwhile."""

    def unpack(self, node: str, directory: str, archive: Path, timeout: float) -> None:
        """Extracts such an archive, with its owners, modes, times and links."""


def node_access(cluster: ConnectedCluster) -> NodeAccess | None:
    """Returns None if the cluster's provider cannot reach its nodes."""
    node_files = getattr(cluster.provider, "node_files", None)
    return node_files(cluster.state) if node_files else None
