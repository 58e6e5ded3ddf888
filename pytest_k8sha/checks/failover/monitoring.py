"""Checks that the monitoring sees every cluster, notices the loss of one, and has rules that can fire."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.identity import ClusterSubject
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.finding import Subject, ref_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.experiments.monitoring import cluster_loss
from pytest_k8sha.experiments.probes.thresholds import within

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.monitoring.cluster_loss import LossRecord
    from pytest_k8sha.experiments.monitoring.plan import MonitoringPlan, Objectives
    from pytest_k8sha.experiments.probes.metric_sources import (
        DeclaredRule,
        LoadedRule,
        MetricsServer,
    )

CONTROLS = ["SOC2:CC7.2", "ISO-27001:A.8.16", "NIST-800-53r5:SI-4", "DORA:10"]


@dataclass(frozen=True)
class Monitoring:
    """A monitoring plan, its folder, and the clusters of the fleet."""

    plan: MonitoringPlan
    folder: Path
    clusters: Mapping[str, Cluster]


@check(
    "FLT-MON-001",
    "One query sees fresh data from every cluster",
    severity="high",
    impact="observe",
    why="Dashboards and alerts leave out a cluster that sends no data, and show no error.",
    remedy="Check the cluster's external label, and the path of its data to the global server.",
    controls=CONTROLS,
    causes=[
        Cause("cluster-not-monitored", "broken", "The monitoring has no fresh data of {object}")
    ],
)
def check_fresh_data(monitoring: Monitoring, judge: Judge) -> None:
    plan = monitoring.plan
    limit = monitoring.plan.objectives.max_age
    ages = plan.server.connect().cluster_ages(plan.label, plan.heartbeat)
    for name, cluster in plan.monitored(monitoring.clusters).items():
        age = ages.seconds.get(cluster.value)
        if age is None:
            values = ", ".join(sorted(filter(None, ages.seconds))[:10]) or "none"
            problem = f"the server has no current data with {plan.label}={cluster.value}; values with data: {values}"
            judge.failed(ClusterSubject(name), seen=problem, code="no-data")
        else:
            judge.measure(f"age of the data of {name}", round(age, 2), "s")
            description = f"its newest sample is {age:.1f} s old, and {limit:g} s are allowed"
            judge.that(age <= limit, ClusterSubject(name), seen=description, code="stale-data")

    for warning in ages.warnings:
        judge.inconclusive(
            ObjectRef.for_name(plan.server.url), f"the response may be incomplete: {warning}"
        )


@check(
    "FLT-MON-002",
    "The loss of a cluster raises an alert, which lasts until the cluster is back",
    severity="critical",
    impact="disrupt",
    why="The series of a lost cluster vanish, so `up == 0` stays silent and queries succeed without them.",
    remedy="Add an alert on absent(up{cluster=…}) for each cluster, and evaluate it outside that cluster.",
    controls=CONTROLS,
    causes=[
        Cause(
            "cluster-loss-unnoticed",
            "loss",
            "The monitoring of {object} does not report a lost cluster as required",
            object="cluster",
        )
    ],
)
def check_lost_cluster(monitoring: Monitoring, judge: Judge) -> None:
    """The check needs `loss` for a cluster in the monitoring plan. Clusters are lost one at a time,
    and each loss must raise a new alert within `objectives.fires`. The alert must last, and must
    end when the data returns. If the actions do not stop the cluster's metrics, the result is
    inconclusive.
    """
    clusters = monitoring.plan.monitored(monitoring.clusters)
    if not any(cluster.loss for cluster in clusters.values()):
        remedy = "clusters.NAME.loss: {lose: …, restore: …, shows: …}"
        raise NotEvaluated("the monitoring plan defines the loss of no cluster", remedy=remedy)

    for name, cluster in clusters.items():
        if cluster.loss is None:
            judge.skipped(ClusterSubject(name), "the monitoring plan does not define its loss")
            continue

        record = cluster_loss.lose(
            monitoring.clusters[name], cluster, monitoring.plan, monitoring.folder
        )
        judge_loss(judge, ClusterSubject(name), record, monitoring.plan.objectives)
        if not record.time_to_data().bounded:  # another fault would leave two clusters unmonitored
            raise Inconclusive(
                f"the data of {name} did not return, so no further cluster was taken away"
            )


def judge_loss(
    judge: Judge, subject: ClusterSubject | str, record: LossRecord, objectives: Objectives
) -> None:
    """Checks that the loss of a cluster raised an alert in time, that the alert lasted, and that it ended
    afterwards.
    """
    last = record.during[-1]
    fired = record.time_to_alert()
    # A sample that is scraped while the fault is injected may arrive later, but none is scraped afterwards.
    if last.has_data_after((record.lost.hi + last.start) / 2):
        judge.inconclusive(
            subject, "its data kept arriving during the fault; make `loss` stop its monitoring too"
        )
        return

    if not record.raised:
        if fired.lo > objectives.fires:
            _report_silence(judge, subject, record)
        else:
            judge.inconclusive(
                subject,
                f"the alerts could not be read during its loss: {'; '.join(last.rule_errors)}",
            )
        return

    names = ", ".join(sorted({alert.name for alert in record.raised}))
    remedy = "shorten the rule's `for`, the interval of its group, or the range in its expression"
    in_time = partial(within, judge, name=str(subject), about=ref_of(subject))
    in_time(f"{subject}: until {names} fires", fired, objectives.fires, remedy, code="alert-late")
    if last.alerts is None:
        judge.inconclusive(
            subject,
            f"the alerts could not be read at the end of its loss: {'; '.join(last.rule_errors)}",
        )
    elif not record.loss_alerts(last):
        problem = f"{names} was resolved while the cluster was still lost"
        judge.failed(subject, seen=problem, code="alert-resolves-early")

    returned = record.time_to_data()
    resolved = record.time_to_resolve()
    remedy = "check why its monitoring does not reconnect"
    in_time(
        f"{subject}: until its data returns",
        returned,
        objectives.ends,
        remedy,
        code="data-stays-away",
    )

    remedy = "check the rule's range and `keep_firing_for`"
    in_time(f"{subject}: until {names} ends", resolved, objectives.ends, remedy, code="alert-stays")


def _report_silence(judge: Judge, subject: ClusterSubject | str, record: LossRecord) -> None:
    """Fails a loss that raised no alert, and describes what the monitoring showed instead."""
    last = record.last_alert_poll
    remedy = ""
    alert = (
        f"alert {record.cluster.alert}"
        if record.cluster.alert
        else "alert with its name in a label"
    )
    parts = [f"no new {alert} fired within {record.time_to_alert().lo:.0f} s of its loss"]
    data = "without its data" if last.age is None else "with its old data"
    parts.append("queries fail" if last.query_error else f"queries succeed {data}")
    failing = [error for error in last.rule_errors if error not in record.before.rule_errors]
    if failing:
        parts.append(f"{len(failing)} alerting rules fail since the loss, such as {failing[0]}")
        remedy = "put the alert for a lost cluster in a rule group that accepts a partial response"

    new = sorted({alert.name for alert in record.new_alerts(last)})
    if new:
        parts.append(f"other new alerts: {', '.join(new[:5])}")

    old = sorted(
        {alert.name for alert in record.before.alerts or () if record.is_about_cluster(alert)}
    )
    if old:
        parts.append(f"already firing before the loss: {', '.join(old[:5])}")

    judge.failed(subject, seen="; ".join(parts), remedy=remedy, code="no-alert")


@check(
    "FLT-MON-003",
    "Every rule is loaded, is evaluated without an error, and selects series that exist",
    severity="high",
    impact="observe",
    why="A rule that is not loaded, or whose metric does not exist, never fires.",
    remedy="Correct the rule, scrape its metric, or list the metric in rules.optional of the monitoring plan.",
    controls=CONTROLS,
    causes=[
        Cause(
            "monitoring-rule-ineffective",
            "broken",
            "The monitoring of {object} has rules that can never fire",
            object="cluster",
        ),
        Cause(
            "alert-rules-not-loaded",
            "broken",
            "No server has loaded all rules of {object}",
            code="rule-not-loaded",
        ),
    ],
)
def check_rules(monitoring: Monitoring, judge: Judge) -> None:
    """The check fails for an unknown `job` or `cluster`, a label that the metric never has, an
    exporter of which no metric exists, a misspelled or removed metric, and a missing gauge. It
    skips and names a rule whose series may appear only with a failure: a counter, a value such as
    `code="500"`, a recording rule without a result, or a metric for a kind of object that the
    cluster does not have. Selectors in `absent()` and to the right of `unless` are not looked up.
    """
    plan = monitoring.plan
    clusters = monitoring.plan.monitored(monitoring.clusters)
    servers = dict.fromkeys(
        [plan.server, *(cluster.server for cluster in clusters.values() if cluster.server)]
    )
    loaded = {server: _judge_server(judge, server, plan) for server in servers}
    everywhere = [rule for rules in loaded.values() for rule in rules]
    for file in plan.rules.files:
        declared = plan.server.source.rules_in_file(monitoring.folder / file)
        judge.require(*({rule.source for rule in declared} or [file]))
        _judge_loaded(judge, declared, everywhere)

    for name, cluster in clusters.items():
        declared = plan.server.source.rules_on_cluster(monitoring.clusters[name])
        if cluster.server:
            _judge_loaded(
                judge, declared, [*loaded[cluster.server], *loaded[plan.server]], f" on {name}"
            )
        else:
            reason = f"the global server has not loaded it; to ask the cluster's own, set clusters.{name}.server"
            _judge_loaded(judge, declared, loaded[plan.server], f" on {name}", skip_reason=reason)

    if not everywhere:
        subject = ObjectRef.for_name(plan.server.url)
        judge.failed(
            subject, seen="no server has a rule", remedy="load the alerting rules", code="no-rules"
        )


def _judge_server(judge: Judge, server: MetricsServer, plan: MonitoringPlan) -> list[LoadedRule]:
    """Checks that each rule of a server is evaluated and selects series that exist. Returns the server's rules."""
    client = server.connect()
    rules = client.rules()
    problem = client.reload_problem()
    if problem:
        remedy = "see its log for the invalid file"
        judge.failed(
            ObjectRef.for_name(server.url), seen=problem, remedy=remedy, code="reload-failed"
        )

    for rule, missing in zip(
        rules, client.missing_series(rules, plan.rules.history, plan.rules.optional), strict=True
    ):
        subject = ObjectRef.for_name(f"rule {rule.group}/{rule.name} of {server.url}")
        if rule.error:
            judge.failed(
                subject,
                seen=f"it fails: {rule.error}",
                remedy="correct its expression",
                code="rule-fails",
            )
        elif certain := [series.reason for series in missing if series.is_certain]:
            judge.failed(subject, seen="; ".join(dict.fromkeys(certain)), code="no-series")
        elif not rule.is_evaluated:
            judge.inconclusive(subject, "it has not been evaluated yet")
        elif missing:
            judge.skipped(subject, "; ".join(dict.fromkeys(series.reason for series in missing)))
        else:
            judge.passed(subject, "it is evaluated, and its series exist")
    return rules


def _judge_loaded(
    judge: Judge,
    declared: Sequence[DeclaredRule],
    loaded: Sequence[LoadedRule],
    suffix: str = "",
    skip_reason: str = "",
) -> None:
    """Checks that a server has loaded each declared rule. Reports one finding for each source."""
    keys = {(rule.group, rule.name) for rule in loaded}
    unloaded: dict[str, list[str]] = {rule.source: [] for rule in declared}
    for rule in declared:
        if (rule.group, rule.name) not in keys:
            unloaded[rule.source].append(rule.name)

    for source, names in unloaded.items():
        subject = Subject(source + suffix, source)
        if not names:
            judge.passed(subject, "its rules are loaded")
        elif skip_reason:
            judge.skipped(subject, skip_reason)
        else:
            rest = " and others" if len(names) > 5 else ""
            problem = f"no server has loaded {', '.join(names[:5])}{rest}"
            remedy = "run k8sha lint on it, and check that a server selects it"
            judge.failed(subject, seen=problem, remedy=remedy, code="rule-not-loaded")
