"""Support for Longhorn."""

from pytest_k8sha.extension import ReadRule, System

SYSTEM = System(
    "Longhorn",
    __name__,
    reads=[
        ReadRule(
            "longhorn.io",
            ["backups", "backuptargets", "nodes", "recurringjobs", "replicas", "settings", "volumes"],
            ["availability"],
        )
    ],
    namespaces=["longhorn-system"],
)
