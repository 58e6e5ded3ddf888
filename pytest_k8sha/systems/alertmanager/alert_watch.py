"""Polls the alerts that a plan expects while a cluster is down, to see whether they fire and notify a receiver.

Alertmanager counts notifications, but not for each alert. So an alert counts as notified once it
fires and the count is higher than at the last poll in which the alert was absent.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from math import inf
from pathlib import Path
from typing import TYPE_CHECKING, Self

from pytest_k8sha.core import clock
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.outage import Fault
from pytest_k8sha.experiments.probes.polling import Poller
from pytest_k8sha.extension import Inconclusive
from pytest_k8sha.systems.alertmanager.client import Alert, Monitor

if TYPE_CHECKING:
    from pytest_k8sha.experiments.failover.plan import Alerts, Expected


PERIOD = 0.5
"""Seconds between two polls."""

_POLL_MARGIN = 10.0
"""Extra seconds to wait, so that a poll certainly happens after a time limit."""


def monitor(plan: Alerts, folder: Path) -> Monitor:
    """Returns a client for the plan's Alertmanager and Prometheus. ``folder`` contains the plan file."""
    token = (folder / plan.token).read_text().strip() if plan.token else ""
    return Monitor(plan.alertmanager, plan.prometheus or "", token)


@dataclass(frozen=True)
class Look:
    """One poll of Alertmanager: the alerts by name, or the ``problem`` that prevented reading them."""

    asked: float
    """When the poll started."""
    answered: float
    """When the poll ended."""
    alerts: Mapping[str, list[Alert]]
    problem: str = ""
    notified: frozenset[str] = frozenset()
    """The alerts for which a notification was delivered after they began to fire."""
    uncounted: str = ""
    """Why delivered notifications could not be counted."""
    peers: int = 1
    """The number of Alertmanager replicas. Another replica may have sent the notification."""


class AlertWatch(Poller):
    """Polls the alerts that a plan expects."""

    def __init__(self, plan: Alerts, folder: Path) -> None:
        super().__init__("alerts")
        self.plan = plan
        self.looks: list[Look] = []
        self._monitor = monitor(plan, folder)
        self._sent_when_inactive: dict[str, dict[float, float]] = {
            name: {} for name in plan.expected
        }
        """For each alert, the notification count of each Alertmanager when the alert was last absent there."""

    def __enter__(self) -> Self:
        """Waits until no expected alert fires: alerts from an earlier fault may take a while to resolve."""
        super().__enter__()
        now = clock.now()
        self._await(Fault("nothing", now, now), self.ended, lambda expected: expected.ends)
        return self

    def await_told(self, loss: Fault) -> None:
        """Waits until every alert has notified a receiver or reached its time limit. If notifications cannot be
        counted, waits only until the alert fires."""

        def notified(name: str, loss: Fault) -> Interval:
            return self._time_until(
                loss,
                lambda poll: (
                    self._is_routed(name, poll) and bool(name in poll.notified or poll.uncounted)
                ),
            )

        self._await(loss, notified, lambda expected: expected.fires)

    def await_ended(self, given: Fault) -> None:
        """Waits until every alert is resolved or has reached its time limit."""
        self._await(given, self.ended, lambda expected: expected.ends)

    def time_to_notify(self, name: str, loss: Fault) -> Interval:
        """Returns the seconds from the fault until the alert notified a receiver."""
        return self._time_until(
            loss, lambda poll: self._is_routed(name, poll) and name in poll.notified
        )

    def ended(self, name: str, given: Fault) -> Interval:
        """Returns the seconds from the end of the fault until the alert was resolved."""
        return self._time_until(given, lambda poll: not poll.alerts[name])

    def before(self, fault: Fault) -> Look | None:
        """Returns the last successful poll before a fault."""
        for poll in reversed(self.looks):
            if poll.answered < fault.start and not poll.problem:
                return poll
        return None

    def fired(self, name: str, loss: Fault) -> Look | None:
        """Returns the last poll after the fault in which the alert was firing."""
        for poll in reversed(self.looks):
            if poll.asked > loss.start and poll.alerts.get(name):
                return poll
        return None

    def hushed(self, name: str, look: Look) -> str:
        """Returns why a firing alert does not reach its receiver; empty if it does."""
        if self._is_routed(name, look):
            return ""
        alert = look.alerts[name][0]
        receiver = self.plan.expected[name].receiver
        return alert.hushed or f"it is routed to {', '.join(alert.receivers)}, not to {receiver}"

    def _is_routed(self, name: str, poll: Look) -> bool:
        """Whether the alert is firing, not suppressed, and routed to its receiver."""
        receiver = self.plan.expected[name].receiver
        return any(
            not alert.hushed and (not receiver or receiver in alert.receivers)
            for alert in poll.alerts[name]
        )

    def _time_until(self, since: Fault, condition: Callable[[Look], bool]) -> Interval:
        """Returns the seconds from a fault until the first poll that meets the condition.

        Both the fault and the change happen at some moment within a span, so the result is an
        interval. It has no upper bound if no poll meets the condition.
        """
        begin = since.start
        end = since.end or since.start
        at_least = 0.0
        for poll in list(self.looks):
            if poll.problem or poll.answered < begin:
                continue
            if condition(poll):
                return Interval(min(at_least, poll.answered - begin), poll.answered - begin)
            at_least = max(at_least, poll.asked - end)
        return Interval(at_least, inf)

    def _await(
        self,
        since: Fault,
        when: Callable[[str, Fault], Interval],
        limit: Callable[[Expected], float],
    ) -> None:
        """Waits until ``when`` is known for every alert, or the time limits have passed."""
        limits = {name: limit(expected) for name, expected in self.plan.expected.items()}

        def settled() -> bool:
            spent = self.looks[-1].asked - (since.end or since.start) if self.looks else 0.0
            return all(
                spent > seconds or when(name, since).bounded for name, seconds in limits.items()
            )

        timeout = max(limits.values()) + _POLL_MARGIN
        wait_at_most(settled, goal="the alerts", timeout=timeout, interval=PERIOD / 5, growth=1.0)

    def look(self) -> float:
        """Polls once, appends the result to ``looks``, and returns the seconds until the next poll."""
        started = clock.now()
        alerts_by_name = {name: list[Alert]() for name in self.plan.expected}
        problem = ""
        sent = None
        uncounted = ""
        try:  # count first: an alert that fires in between cannot be among these notifications
            sent = self._monitor.sent()
        except Inconclusive as error:
            uncounted = str(error)

        try:
            for alert in self._monitor.alerts(alerts_by_name):
                labels = self.plan.expected[alert.labels["alertname"]].labels
                if labels.items() <= alert.labels.items():
                    alerts_by_name[alert.labels["alertname"]].append(alert)
        except Inconclusive as error:
            problem = str(error)

        notified = set()
        peers = sent.peers if sent else 1
        if sent and not problem:
            for name, alerts in alerts_by_name.items():
                if not alerts:
                    self._sent_when_inactive[name][sent.process] = sent.arrived
                # Without an earlier count from the same process, an increase cannot be shown.
                elif sent.arrived > self._sent_when_inactive[name].get(sent.process, inf):
                    notified.add(name)

        self.looks.append(
            Look(
                started, clock.now(), alerts_by_name, problem, frozenset(notified), uncounted, peers
            )
        )
        return PERIOD
