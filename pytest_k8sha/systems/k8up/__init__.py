"""Support for K8up. Start with `backup_tools`, which combines `selection`, `history` and `backends`."""

from pytest_k8sha.extension import AddOn, Lazy, ReadRule, StorageSystem, System

GROUP = "k8up.io"

SYSTEM = System(
    "K8up",
    __name__,
    reads=[
        ReadRule(
            GROUP,
            ["backups", "podconfigs", "prebackuppods", "restores", "schedules", "snapshots"],
            ["restore"],
        )
    ],
    provides=[
        AddOn(rebuild_support=Lazy.part(".rebuild:REBUILD_SUPPORT")),
        StorageSystem(backup_tools=Lazy.part(".backup_tools:BACKUP_TOOLS")),
    ],
)
