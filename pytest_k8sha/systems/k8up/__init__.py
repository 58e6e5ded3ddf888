"""Support for K8up. Start with `backup_tools`, which combines `selection`, `history` and `backends`."""

from pytest_k8sha.extension import ReadRule, System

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
)
