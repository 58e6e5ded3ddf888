"""Support for CSI volume snapshots."""

from typing import Any

from pytest_k8sha.extension import AddOn, ReadinessRule, ReadRule, System


def _ready_to_use(status: dict[str, Any]) -> tuple[bool, str]:
    is_ready = bool(status.get("readyToUse"))
    return is_ready, f"readyToUse is {'true' if is_ready else 'not true'}"


_READINESS_RULES = [
    ReadinessRule(
        "snapshot.storage.k8s.io", ["VolumeSnapshot", "VolumeSnapshotContent"], _ready_to_use
    ),
    ReadinessRule("snapshot.storage.k8s.io", ["VolumeSnapshotClass"]),
]

SYSTEM = System(
    "CSI volume snapshots",
    __name__,
    reads=[ReadRule("snapshot.storage.k8s.io", ["*"], ["restore"])],
    provides=[AddOn(readiness_rules=_READINESS_RULES)],
)
