"""The verdict on the loss of a cluster, from recorded polls. The fault is at 100 s, and the return at 200 s."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pytest_k8sha.checks.failover.monitoring import judge_loss
from pytest_k8sha.clusters.identity import ClusterSubject
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.monitoring.cluster_loss import Alert, LossRecord, Poll
from pytest_k8sha.experiments.monitoring.plan import MonitoredCluster, Objectives
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.outage import Fault

LOST = Alert("ClusterLost", frozenset({("cluster", "east")}))
GENERAL = Alert("SidecarDown", frozenset({("cluster", "west")}))


def poll(at: float, *alerts: Alert, age: float | None = None) -> Poll:
    return Poll(at, at + 0.5, frozenset(alerts), age)


def unread(at: float) -> Poll:
    return Poll(at, at + 0.5, None, rule_errors=["the server does not answer"])


GOOD = LossRecord(
    MonitoredCluster(value="east"),
    poll(99, age=1),
    Fault("loss", 100, 101),
    [poll(110), poll(120, LOST), poll(150, LOST)],
    Interval(200, 201),
    [poll(205, LOST), poll(210, age=1)],
)


def judged(record: LossRecord) -> Judge:
    judge = Judge()
    judge_loss(judge, ClusterSubject("east"), record, Objectives(fires=60, ends=60))
    return judge


def test_the_times_have_the_error_of_the_polls() -> None:
    judge = judged(GOOD)
    assert judge.conclude()[0] is Verdict.PASSED
    assert [(measure.lo, measure.hi) for measure in judge.measures] == [
        (9, 20.5),
        (4, 10.5),
        (4, 10.5),
    ]


@pytest.mark.parametrize(
    ("record", "code", "text"),
    [
        (replace(GOOD, during=[poll(170)]), "no-alert", "queries succeed without its data"),
        (replace(GOOD, during=[poll(170, GENERAL)]), "no-alert", "SidecarDown"),
        (replace(GOOD, before=poll(99, LOST), during=[poll(170, LOST)]), "no-alert", "ClusterLost"),
        (
            replace(GOOD, during=[replace(poll(170), rule_errors=["A: aborted"])]),
            "no-alert",
            "A: aborted",
        ),
        (replace(GOOD, during=[poll(170), poll(180, LOST)]), "alert-late", "60 s"),
        (replace(GOOD, during=[poll(120, LOST), poll(150)]), "alert-resolves-early", "ClusterLost"),
        (replace(GOOD, after=[poll(270, LOST, age=1)]), "alert-stays", "60 s"),
        (replace(GOOD, after=[poll(210, age=110), poll(270, age=170)]), "data-stays-away", "60 s"),
    ],
)
def test_a_failure_has_its_cause(record: LossRecord, code: str, text: str) -> None:
    failed = [finding for finding in judged(record).findings if finding.verdict is Verdict.FAILED]
    assert [(finding.code, text in finding.seen) for finding in failed] == [(code, True)]


@pytest.mark.parametrize(
    ("during", "reason"),
    [
        ([poll(170, LOST, age=1)], "its data kept arriving"),
        ([poll(110), unread(190)], "could not be read during"),
        ([poll(120, LOST), unread(150)], "could not be read at the end"),
    ],
)
def test_a_fault_without_effect_or_a_silent_server_proves_nothing(
    during: list[Poll], reason: str
) -> None:
    verdict, text = judged(replace(GOOD, during=during)).conclude()
    assert (verdict, reason in text) == (Verdict.INCONCLUSIVE, True), text


def test_the_plan_can_name_an_alert_that_does_not_name_the_cluster() -> None:
    cluster = MonitoredCluster(value="east", alert="SidecarDown")
    assert (
        judged(replace(GOOD, cluster=cluster, during=[poll(120, GENERAL)])).conclude()[0]
        is Verdict.PASSED
    )
