"""Support for K8up. Start with `backup_tools`, which combines `selection`, `history` and `backends`."""

from pytest_k8sha.extension import Lazy, ReadRule, StorageSystem, System

GROUP = "k8up.io"

SYSTEM = System(
    "K8up",
    __name__,
    reads=[
        ReadRule(
            GROUP, ["backups", "prebackuppods", "restores", "schedules", "snapshots"], ["restore"]
        )
    ],
    provides=[StorageSystem(backup_tools=Lazy.part(".backup_tools:BACKUP_TOOLS"))],
)
