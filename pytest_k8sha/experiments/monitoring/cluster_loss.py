"""Takes one cluster away, and records what its monitoring shows until it is back."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from math import inf
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.failover.scenarios import cluster_faults
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.outage import Fault

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.monitoring.plan import MonitoredCluster, MonitoringPlan
    from pytest_k8sha.experiments.probes.metric_sources import MetricsClient

PERIOD = 1.0
"""The least number of seconds between two polls. A slow server is polled less often."""
MARGIN = 30.0
"""Seconds beyond a time limit in which a poll must succeed to show that the limit was missed."""

_LOSS = cluster_faults.ClusterPart("monitored-cluster", "the loss of the cluster", fault="workload")


@dataclass(frozen=True)
class Alert:
    name: str
    labels: frozenset[tuple[str, str]]


@dataclass(frozen=True)
class Poll:
    """What the server showed between ``start`` and ``end``. ``alerts`` is None if they could not be read."""

    start: float
    end: float
    alerts: frozenset[Alert] | None
    age: float | None = None
    """The seconds since the cluster's newest sample; None if it has none, or if the query failed."""
    query_error: str = ""
    rule_errors: Sequence[str] = ()
    """The alerting rules that fail, or why the rules could not be read."""

    def has_data_after(self, moment: float) -> bool:
        return self.age is not None and self.start - self.age > moment


@dataclass
class LossRecord:
    """The polls before, during and after the loss of ``cluster``."""

    cluster: MonitoredCluster
    before: Poll
    fault: Fault
    during: list[Poll] = field(default_factory=list)
    restored: Interval = field(default_factory=lambda: Interval(inf, inf))
    after: list[Poll] = field(default_factory=list)

    @property
    def lost(self) -> Interval:
        return Interval(self.fault.start, self.fault.end or self.fault.start)

    @property
    def last_alert_poll(self) -> Poll:
        """The last poll during the loss that could read the alerts."""
        return next(poll for poll in reversed(self.during) if poll.alerts is not None)

    def new_alerts(self, poll: Poll) -> frozenset[Alert]:
        """Returns the alerts that fire in a poll and did not fire before the loss."""
        return (poll.alerts or frozenset()) - (self.before.alerts or frozenset())

    def is_about_cluster(self, alert: Alert) -> bool:
        """Whether an alert reports the lost cluster: by the name in the plan, or else by the value of a label.

        An alert with the name from the plan may be a general one, without the cluster's value.
        """
        if self.cluster.alert:
            return alert.name == self.cluster.alert
        return any(value == self.cluster.value for _, value in alert.labels)

    def loss_alerts(self, poll: Poll) -> frozenset[Alert]:
        return frozenset(filter(self.is_about_cluster, self.new_alerts(poll)))

    @property
    def raised(self) -> frozenset[Alert]:
        """The new alerts about the cluster that fired at any time during the loss."""
        return frozenset(alert for poll in self.during for alert in self.loss_alerts(poll))

    def time_to_alert(self) -> Interval:
        """Returns the seconds from the loss until an alert about the cluster fired."""
        return _time_until(
            self.lost,
            self.during,
            lambda p: None if p.alerts is None else bool(self.loss_alerts(p)),
        )

    def time_to_resolve(self) -> Interval:
        """Returns the seconds from the cluster's return until none of those alerts fired."""
        raised = self.raised
        return _time_until(
            self.restored, self.after, lambda p: None if p.alerts is None else not p.alerts & raised
        )

    def time_to_data(self) -> Interval:
        """Returns the seconds from the cluster's return until the server had a new sample of it."""
        restored = self.restored
        return _time_until(
            restored, self.after, lambda p: None if p.query_error else p.has_data_after(restored.lo)
        )


def _time_until(
    event: Interval, polls: Sequence[Poll], condition: Callable[[Poll], bool | None]
) -> Interval:
    """Returns the seconds from an event until a condition held; without an upper bound if it never did.

    ``condition`` returns None for a poll that says nothing.
    """
    low = 0.0
    for poll in polls:
        holds = condition(poll)
        if holds:
            return Interval(low, poll.end - event.lo)
        if holds is not None:
            low = max(low, poll.start - event.hi)
    return Interval(low, inf)


def poll_server(client: MetricsClient, plan: MonitoringPlan, value: str) -> Poll:
    """Reads the firing alerts, and the age of the newest sample of the cluster whose label has this value."""
    start = clock.now()
    age = None
    query_error = ""
    try:
        age = client.cluster_ages(plan.label, plan.heartbeat).seconds.get(value)
    except Inconclusive as error:
        query_error = str(error)

    try:
        rules = [rule for rule in client.rules() if rule.is_alert]
    except Inconclusive as error:
        return Poll(start, clock.now(), None, age, query_error, [str(error)])

    alerts = frozenset(
        Alert(rule.name, frozenset(labels.items())) for rule in rules for labels in rule.firing
    )
    errors = [f"{rule.name}: {rule.error}" for rule in rules if rule.error]
    return Poll(start, clock.now(), alerts, age, query_error, errors)


def lose(
    cluster: ConnectedCluster, monitored: MonitoredCluster, plan: MonitoringPlan, folder: Path
) -> LossRecord:
    """Runs the trial. ``folder`` contains the plan file.

    Raises `Inconclusive` before any fault if the server has no fresh data of the cluster, and what
    `Experiment.running` raises.
    """
    client = plan.server.connect()
    objectives = plan.objectives

    def watch(
        polls: list[Poll], pause: Callable[[float], None], until: float, is_done: Callable[[], bool]
    ) -> None:
        while True:
            polls.append(poll_server(client, plan, monitored.value))
            if is_done() or clock.now() > until:
                return
            pause(max(PERIOD, 2 * (polls[-1].end - polls[-1].start)))

    def is_decided(duration: Interval, limit: float) -> bool:
        return duration.bounded or duration.lo > limit

    before = poll_server(client, plan, monitored.value)
    if before.alerts is None or before.age is None or before.age > objectives.max_age:
        if before.alerts is None:
            problem = before.rule_errors[0]
        else:
            problem = before.query_error or "it has no fresh data"
        raise Inconclusive(
            f"{cluster.name} is not monitored before the fault: {problem}", remedy="see FLT-MON-001"
        )

    part = cluster_faults.CLUSTER if monitored.control_plane else _LOSS
    planned = cluster_faults.planned_faults(cluster.name, part, monitored.loss, folder)
    longest = objectives.fires + MARGIN + objectives.lasts  # the cluster's lock must last as long
    experiment = cluster_faults.experiment(cluster, part, planned, hold=longest)
    with experiment.running() as live:
        record = LossRecord(monitored, before, Fault(part.title, *live.report.injected))
        limit = record.lost.hi + objectives.fires + MARGIN
        watch(
            record.during,
            live.hold,
            limit,
            lambda: is_decided(record.time_to_alert(), objectives.fires),
        )
        if record.raised:
            watch(record.during, live.hold, clock.now() + objectives.lasts, lambda: False)
        restore_start = clock.now()

    record.restored = Interval(restore_start, clock.now())
    limit = record.restored.hi + objectives.ends + MARGIN
    times = (record.time_to_data, record.time_to_resolve)
    watch(
        record.after,
        clock.pause,
        limit,
        lambda: all(is_decided(time(), objectives.ends) for time in times),
    )
    return record
