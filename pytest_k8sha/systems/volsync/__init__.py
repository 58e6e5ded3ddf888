"""Support for VolSync. Start with `backup_tools`; `destinations` says where each mover puts its copy."""

from pytest_k8sha.extension import ReadRule, System

SYSTEM = System(
    "VolSync",
    __name__,
    reads=[
        ReadRule("volsync.backube", ["replicationdestinations", "replicationsources"], ["restore"])
    ],
)
