"""Writes, reads and removes a marker file in the data directory of a workload."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.streaming.execute import execute
from pytest_k8sha.core.errors import ApiError, Inconclusive
from pytest_k8sha.core.kubernetes.objects import is_being_deleted

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

WRITE, READ, REMOVE = 'printf %s "$1" > "$2"', '[ ! -e "$2" ] || cat < "$2"', 'rm -f -- "$2"'
"""Scripts for the container's own shell. ``$1`` is the marker and ``$2`` the file."""


@dataclass(frozen=True)
class DataFolder:
    """A data directory in a container of a workload's pods. ``lies`` describes the volume that backs it."""

    namespace: str
    labels: str
    container: str
    folder: str
    lies: str

    def run(self, cluster: ConnectedCluster, pod: str, script: str, marker: str) -> str:
        """Returns the output of a script in one pod. Raises `Inconclusive` if it fails, or there is no shell."""
        command = ["sh", "-c", script, "sh", marker, f"{self.folder}/.{marker}"]
        try:
            result = execute(cluster.client, pod, self.namespace, command, container=self.container)
        except ApiError as error:
            raise Inconclusive(
                f"no command can be run in {self.container} of {pod}: {error.message[:200]}"
            ) from error

        if result.code:
            raise Inconclusive(
                f"{self.folder} in {self.container} of {pod}: {result.stderr.strip()[:200]}"
            )
        return result.stdout


def remove_marker(cluster: ConnectedCluster, undo_entry: Mapping[str, Any]) -> None:
    """Removes a marker from every pod that may have it, given the journal entry of `undo.begin`. Idempotent."""
    location = DataFolder(**undo_entry["place"])
    for pod in cluster.resource("v1", "Pod").list(location.namespace, labels=location.labels):
        is_running = (pod.get("status") or {}).get("phase") == "Running"
        if is_running and not is_being_deleted(pod):
            location.run(cluster, pod["metadata"]["name"], REMOVE, str(undo_entry["word"]))
