"""Support for Alertmanager."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "Alertmanager",
    __name__,
    provides=[Lazy("AlertSource", ".alert_sources:ALERT_SOURCES"), Lazy("Check", ".checks:CHECKS")],
)
