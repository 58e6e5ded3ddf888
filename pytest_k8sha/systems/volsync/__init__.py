"""Support for VolSync. Start with `backup_tools`; `destinations` says where each mover puts its copy."""

from pytest_k8sha.extension import AddOn, Lazy, ReadRule, StorageSystem, System

SYSTEM = System(
    "VolSync",
    __name__,
    reads=[
        ReadRule("volsync.backube", ["replicationdestinations", "replicationsources"], ["restore"])
    ],
    provides=[
        AddOn(rebuild_support=Lazy.part(".rebuild:REBUILD_SUPPORT")),
        StorageSystem(backup_tools=Lazy.part(".backup_tools:BACKUP_TOOLS")),
    ],
)
