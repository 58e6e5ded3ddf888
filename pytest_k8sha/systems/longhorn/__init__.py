"""Support for Longhorn."""

from pytest_k8sha.extension import ReadRule, System

_RESOURCES = [
    "backups",
    "backuptargets",
    "nodes",
    "recurringjobs",
    "replicas",
    "settings",
    "volumes",
]

SYSTEM = System(
    "Longhorn",
    __name__,
    reads=[ReadRule("longhorn.io", _RESOURCES, ["availability", "restore"])],
    namespaces=["longhorn-system"],
)
