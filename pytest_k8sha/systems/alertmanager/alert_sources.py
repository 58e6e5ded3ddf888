"""Registers Alertmanager as the source of the alerts that a failover plan expects."""

from pytest_k8sha.extension import AlertSource
from pytest_k8sha.systems.alertmanager.alert_watch import AlertWatch

ALERT_SOURCES = [AlertSource("alertmanager", AlertWatch)]
