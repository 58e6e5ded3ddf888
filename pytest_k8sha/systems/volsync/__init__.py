"""Support for VolSync. Start with `backup_tools`; `destinations` says where each mover puts its copy."""

from pytest_k8sha.extension import Lazy, ReadRule, StorageSystem, System

SYSTEM = System(
    "VolSync",
    __name__,
    reads=[ReadRule("volsync.backube", ["replicationsources"], ["restore"])],
    provides=[StorageSystem(backup_tools=Lazy.part(".backup_tools:BACKUP_TOOLS"))],
)
