"""Support for OpenKruise."""

from pytest_k8sha.extension import ReadRule, System

SYSTEM = System(
    "OpenKruise",
    __name__,
    reads=[
        ReadRule("apps.kruise.io", ["clonesets", "daemonsets", "statefulsets"], ["availability"])
    ],
)
