"""The protocol for watching the alerts that a plan expects while a cluster is down. A system provides the watcher."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

    from pytest_k8sha.experiments.failover.plan import Alerts
    from pytest_k8sha.experiments.probes.outage import Fault


class AlertWatcher(Protocol):
    """Records the alerts during a scenario. The checks of its system evaluate the record.

    A scenario calls it in this order::

        with source.watch(alerts, folder) as watcher:  # source is an AlertSource
            watcher.await_told(lose_cluster())
            watcher.await_ended(restore_cluster())
    """

    def await_told(self, loss: Fault) -> None:
        """Waits until every alert has notified a receiver or reached its time limit."""

    def await_ended(self, given: Fault) -> None:
        """Waits until every alert is resolved or has reached its time limit."""


@dataclass(frozen=True)
class AlertSource:
    """Watches the alerts of plans that set ``alerts.KEY``. ``watch`` gets that part of the plan, and its folder.

    For example::

        @contextlib.contextmanager
        def watch(alerts, folder):
            with contextlib.closing(Watcher(alerts.alertmanager, alerts.expected)) as watcher:
                yield watcher  # an AlertWatcher

        FailoverTool(alert_sources=[AlertSource("alertmanager", watch)])
    """

    key: str
    watch: Callable[[Alerts, Path], AbstractContextManager[AlertWatcher]]


ALERT_SOURCES: ExtensionPoint[AlertSource] = ExtensionPoint(
    "FailoverTool.alert_sources", AlertSource
)


def watch_alerts(alerts: Alerts, folder: Path) -> AbstractContextManager[AlertWatcher]:
    """Returns a watcher for the alerts of a plan in ``folder``. It runs during a ``with`` block."""
    return next(source for source in ALERT_SOURCES if getattr(alerts, source.key, None)).watch(
        alerts, folder
    )
