"""The handler that undoes a Chaos Mesh fault from the journal of a killed run."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.extension import UndoHandler

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster


def _force_recovery(cluster: ConnectedCluster, undo: Mapping[str, Any]) -> str:
    from pytest_k8sha.experiments.faults.chaos_mesh.forced_recovery import take_back

    return take_back(cluster, undo)


UNDO_HANDLERS = [UndoHandler("chaos-mesh", _force_recovery)]
