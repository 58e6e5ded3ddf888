"""Support for Alertmanager."""

from pytest_k8sha.extension import FailoverTool, Lazy, System

SYSTEM = System(
    "Alertmanager",
    __name__,
    provides=[FailoverTool(alert_sources=Lazy.part(".alert_sources:ALERT_SOURCES"))],
)
