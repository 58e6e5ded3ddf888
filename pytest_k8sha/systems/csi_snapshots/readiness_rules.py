"""The readiness rules for volume snapshots."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.extension import ReadinessRule

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object


def _ready_to_use(status: Object) -> tuple[bool, str]:
    return bool(status.get("readyToUse")), f"readyToUse is {'true' if status.get('readyToUse') else 'not true'}"


READINESS_RULES = [
    ReadinessRule("snapshot.storage.k8s.io", ["VolumeSnapshot", "VolumeSnapshotContent"], _ready_to_use),
    ReadinessRule("snapshot.storage.k8s.io", ["VolumeSnapshotClass"]),
]
