"""Checks that the loss of a cluster raises the alerts that the failover plan expects."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.probes.thresholds import within
from pytest_k8sha.extension import Cause, NotEvaluated, ObjectRef, check
from pytest_k8sha.systems.alertmanager.alert_watch import AlertWatch, Look, monitor

if TYPE_CHECKING:
    from pytest_k8sha.experiments.failover.plan import Alerts
    from pytest_k8sha.experiments.failover.scenarios.environment import DrillEnvironment
    from pytest_k8sha.experiments.failover.scenarios.trial import Trial
    from pytest_k8sha.experiments.probes.outage import Fault
    from pytest_k8sha.extension import Judge
    from pytest_k8sha.systems.alertmanager.client import Rule, Silence

ALERT_CONTROLS = [
    "SOC2:CC7.2",
    "SOC2:CC7.3",
    "ISO-27001:A.8.16",
    "NIST-800-53r5:SI-4",
    "NIST-800-53r5:IR-4",
    "DORA:10",
]

_EARLY_RESOLVE_REMEDY = (
    "keep its expression true while the cluster is down, even when the cluster's metrics are absent"
)
_LATE_NOTIFICATION_REMEDY = (
    "look at the rule's `for`, the interval of its group, and `group_wait` of the route"
)
_LATE_RESOLVE_REMEDY = "look at `keep_firing_for` and at `resolve_timeout`"


@check(
    "FLT-ALR-002",
    "When a whole cluster is lost, an alert arrives in time, and is resolved when the cluster is back",
    severity="critical",
    impact="disrupt",
    why="After a failover without an alert, only one cluster is left, and losing it causes an outage.",
    remedy="Trace the alert through its rule, the rule's `for`, the route and the receiver.",
    controls=ALERT_CONTROLS,
    clusters=2,
    causes=[Cause("cluster-loss-not-alerted")],
)
def check_notifications(alerts: Alerts, cluster_lost: Trial, judge: Judge) -> None:
    """The check stops the whole cluster. It fails when an alert fires before the fault, does not reach
    the expected receiver within `fires`, resolves before the cluster returns, or keeps firing for
    longer than `ends` afterwards.

    Alertmanager's alert list and notification counters (`/metrics`, version 0.22 and later) show
    that a notification was sent, but not for which alert. In an Alertmanager cluster only one
    instance is queried, and the check is inconclusive if that instance sent nothing. Test the
    delivery to a pager manually.
    """
    assert isinstance(cluster_lost.alarm, AlertWatch), alerts  # noqa: S101 - set whenever the plan names alerts
    assert cluster_lost.given  # noqa: S101 - always set by `scenarios.lose`
    judge_notifications(judge, cluster_lost.alarm, cluster_lost.fault, cluster_lost.given)


def judge_notifications(judge: Judge, alarm: AlertWatch, loss: Fault, restored: Fault) -> None:
    """Checks that each alert is inactive before the fault, notifies a receiver in time, and resolves afterwards."""
    for name, expected in alarm.plan.expected.items():
        alert = ObjectRef.for_name(name)
        before = alarm.before(loss)
        if before is None:
            last = next(
                (poll.problem for poll in reversed(alarm.looks) if poll.problem),
                "the alerts were never read",
            )
            judge.inconclusive(
                alert, f"cannot tell whether it was inactive before the fault: {last}"
            )
        elif before.alerts[name]:
            remedy = "an alert that always fires cannot signal an outage: correct its expression"
            observation = "it fired while the cluster was healthy"
            judge.failed(alert, seen=observation, remedy=remedy, code="alert-fires-when-healthy")
        else:
            notified = alarm.time_to_notify(name, loss)
            fired = alarm.fired(name, loss)
            if fired and not notified.bounded:
                _report_missing_notification(judge, alert, fired, alarm.hushed(name, fired))
                continue

            within_limit = partial(within, judge, name=name, about=alert)
            subject = f"{name}, from the loss until a receiver is notified"
            within_limit(
                subject,
                notified,
                expected.fires,
                _LATE_NOTIFICATION_REMEDY,
                code="notification-late",
            )
            before_restore = alarm.before(restored)
            if notified.bounded and before_restore and not before_restore.alerts[name]:
                observation = "it was resolved while the cluster was still down"
                judge.failed(
                    alert,
                    seen=observation,
                    remedy=_EARLY_RESOLVE_REMEDY,
                    code="alert-resolves-early",
                )
            elif notified.bounded:
                subject = f"{name}, until it ends after the return"
                ended = alarm.ended(name, restored)
                within_limit(
                    subject, ended, expected.ends, _LATE_RESOLVE_REMEDY, code="alert-resolves-late"
                )


def _report_missing_notification(
    judge: Judge, alert: ObjectRef, fired: Look, suppression: str
) -> None:
    """Reports an alert that fired without a confirmed notification."""
    if suppression:
        observation = f"it fired, and no receiver was notified: {suppression}"
        judge.failed(
            alert,
            seen=observation,
            remedy="correct the silence or the route",
            code="notification-suppressed",
        )
    elif fired.uncounted:
        judge.inconclusive(
            alert, f"it fired, but it is unknown whether a receiver was notified: {fired.uncounted}"
        )
    elif fired.peers > 1:
        judge.inconclusive(
            alert,
            f"it fired, and the queried Alertmanager, one of {fired.peers}, notified no receiver",
        )
    else:
        observation = (
            "it fired, and no receiver was notified: no notification has been delivered since then"
        )
        remedy = "see Alertmanager's log, the receiver's address, and `group_wait` and the time intervals of the route"
        judge.failed(alert, seen=observation, remedy=remedy, code="notification-not-sent")


@check(
    "FLT-ALR-001",
    "The alerts for a lost cluster have a rule that works, and no silence mutes them",
    severity="high",
    impact="observe",
    why="A failing rule or a forgotten silence goes unnoticed until an outage raises no alert.",
    remedy="Check the Rules page in Prometheus and the silences in Alertmanager.",
    controls=ALERT_CONTROLS,
    clusters=2,
    causes=[
        Cause(
            "cluster-loss-not-alerted",
            "loss",
            "The alerts for a lost cluster of {object} do not work as required",
            object="cluster",
        )
    ],
)
def check_alert_rules(failover: DrillEnvironment, alerts: Alerts, judge: Judge) -> None:
    """The check fails when Prometheus has no Alertmanager, and when an alert of the failover plan
    has no rule, its rule fails, its `for` is longer than `fires`, or a silence matches it.

    It is inconclusive if the rule has not been evaluated yet, or if the labels in the plan do not
    show whether a silence matches.
    """
    if alerts.prometheus is None:
        raise NotEvaluated("the plan has no Prometheus URL", remedy="alerts.prometheus: URL")
    judge_ready(judge, alerts, failover.base)


def judge_ready(judge: Judge, plan: Alerts, folder: Path) -> None:
    """Checks that Prometheus has an Alertmanager, and that each alert has a healthy rule, a ``for`` within its time
    limit, and no matching silence.

    Read-only. Raises `Inconclusive` if Prometheus or Alertmanager does not respond.
    """
    source = monitor(plan, folder)
    rules = source.rules()
    silences = source.silences()
    receivers = source.receivers()
    judge.that(
        bool(receivers),
        ObjectRef.for_name("Prometheus"),
        seen=f"sends to {', '.join(receivers) or 'no Alertmanager'}",
        remedy="name one under alerting.alertmanagers",
        code="no-alertmanager",
    )

    for name, expected in plan.expected.items():
        same_name = [rule for rule in rules if rule.name == name]
        matching = [rule for rule in same_name if _may_have_labels(rule, expected.labels)]
        if not matching:
            other_labels = f"; {len(same_name)} of this name have other labels" if same_name else ""
            judge.failed(
                ObjectRef.for_name(name),
                seen=f"Prometheus has no such rule among {len(rules)}{other_labels}",
                remedy="load the file that has it",
                code="alert-rule-missing",
            )

        for rule in matching:
            # The labels of the series appear only when the alert fires, so use those from the plan.
            labels = {"alertname": name, **_static_labels(rule), **expected.labels}
            _judge_rule(judge, rule, labels, silences, expected.fires)


def _static_labels(rule: Rule) -> dict[str, str]:
    """Returns the labels of a rule without the templated ones, whose value is known only when the alert fires."""
    return {key: value for key, value in rule.labels.items() if "{{" not in value}


def _may_have_labels(rule: Rule, labels: Mapping[str, str]) -> bool:
    """Returns whether an alert of the rule can have these labels.

    Alerts inherit their rule's labels, so a rule with another value is about another cluster.
    """
    static = _static_labels(rule)
    return all(static.get(key, value) == value for key, value in labels.items())


def _judge_rule(
    judge: Judge, rule: Rule, labels: Mapping[str, str], silences: Sequence[Silence], limit: float
) -> None:
    """Checks one rule, whose alert has ``labels`` and must reach a receiver within ``limit`` seconds."""
    matching = []
    undecided = []
    for silence in silences:
        hits = silence.hits(labels)
        if hits:
            matching.append(silence.said)
        elif hits is None:
            undecided.append(silence.said)

    alert = ObjectRef.for_name(rule.name)
    if rule.health == "err":
        observation = f"its rule fails: {rule.problem}"
        judge.failed(alert, seen=observation, remedy="fix its expression", code="alert-rule-error")
    elif rule.wait > limit:
        observation = f"its rule waits for {rule.wait:g} s, and {limit:g} s are allowed in total"
        judge.failed(alert, seen=observation, code="alert-rule-too-slow")
    elif matching:
        observation = f"a silence matches it, {matching[0]}"
        remedy = "expire the silence, or narrow it"
        judge.failed(alert, seen=observation, remedy=remedy, code="alert-silenced")
    elif undecided:
        reason = (
            f"a silence may match it, {undecided[0]}: give all its labels in expected.{rule.name}"
        )
        judge.inconclusive(alert, reason)
    elif rule.health != "ok":
        judge.inconclusive(alert, "its rule has not been evaluated yet")
    else:
        observation = f"its rule is evaluated and waits for {rule.wait:g} s; nothing silences it"
        judge.passed(alert, observation)


CHECKS = [check_alert_rules, check_notifications]
