"""Support for HAProxy."""

from pytest_k8sha.extension import FailoverTool, Lazy, System

SYSTEM = System(
    "HAProxy",
    __name__,
    provides=[FailoverTool(mechanisms=Lazy.part(".failover_mechanisms:FAILOVER_MECHANISMS"))],
)
