"""What Alertmanager and Prometheus say of the alerts of a failover plan."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from ci.generators import systems
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.failover.http_server import Request, Response, Server
from pytest_k8sha.experiments.failover.plan import Alerts
from pytest_k8sha.experiments.probes.outage import Fault
from pytest_k8sha.systems.alertmanager.alert_watch import AlertWatch
from pytest_k8sha.systems.alertmanager.checks import judge_notifications, judge_ready
from pytest_k8sha.systems.alertmanager.client import Matcher, Monitor, Silence
from tests import detection
from tests.beside import served, soon

NAME = "ClusterUnreachable"
ALERTMANAGER = systems.load("alertmanager")
SUPPRESSED, MUTED = ALERTMANAGER.each("suppressed")[0], ALERTMANAGER["muted"]


@pytest.fixture(autouse=True)
def _many_looks(monkeypatch: pytest.MonkeyPatch) -> None:
    """What answers is on this machine, and changes at once."""
    monkeypatch.setattr("pytest_k8sha.systems.alertmanager.alert_watch.PERIOD", 0.05)


@contextmanager
def monitoring(answers: dict[str, Any], asked: list[Request] | None = None) -> Iterator[str]:
    """The URL of a service that answers as Alertmanager and Prometheus do."""

    def answer(request: Request) -> Response:
        if asked is not None:
            asked.append(request)
        body = answers.get(request.path)
        return Response(404, "no such path") if body is None else Response(body=body)

    with served(Server("127.0.0.1:0", answer)) as server:
        yield f"http://127.0.0.1:{server.server_port}"


def plan(url: str, **expected: Any) -> Alerts:
    return Alerts.model_validate(
        {"alertmanager": url, "prometheus": url, "expected": {NAME: expected}}
    )


@pytest.mark.parametrize(
    ("matchers", "hit"),
    [
        ([("alertname", NAME, False, True)], True),
        ([("alertname", "Cluster.*", True, True), ("cluster", "west", False, False)], True),
        ([("alertname", "Unreachable", True, True)], False),
        ([("alertname", NAME, False, True), ("cluster", "west", False, True)], False),
        ([("alertname", NAME, False, True), ("team", "web", False, True)], None),
        ([("cluster", "west", False, True), ("team", "web", False, True)], False),
    ],
)
def test_what_a_silence_hits(matchers: list[tuple[str, str, bool, bool]], hit: bool | None) -> None:
    """All matchers count, expressions for the whole value; what hangs on a label that is not known is not known."""
    assert (
        Silence(tuple(Matcher(*each) for each in matchers), "").hits(
            {"alertname": NAME, "cluster": "east"}
        )
        is hit
    )


def test_nothing_is_known_without_an_answer(tmp_path: Path) -> None:
    """Neither a refusal nor a page of a proxy is taken for silence, and the token is brought."""
    asked: list[Request] = []
    with monitoring({"/api/v2/alerts": "<html>"}, asked) as url:
        with pytest.raises(Inconclusive, match="did not answer with JSON"):
            Monitor(url, token="word").alerts([NAME])
        with pytest.raises(Inconclusive, match="404"):
            Monitor(url).silences()
        assert asked[0].headers["Authorization"] == "Bearer word"
        assert asked[0].query["filter"] == f'alertname=~"{NAME}"'
        with AlertWatch(plan(url, ends="200ms"), tmp_path) as alarm:
            now = clock.now()
            judge = Judge()
            judge_notifications(
                judge, alarm, Fault("the loss", now, now), Fault("the return", now + 1, now + 1)
            )
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE
    assert "did not answer with JSON" in judge.conclude()[1]
    with pytest.raises(Inconclusive, match="does not answer"):
        Monitor(url).alerts([NAME])


@pytest.mark.parametrize(
    ("status", "hushed"),
    [
        ({"silencedBy": ["a1"], "inhibitedBy": []}, "silenced by a1"),
        ({"silencedBy": [], "inhibitedBy": ["b2"]}, "inhibited by b2"),
        (
            {"silencedBy": [], "inhibitedBy": [], MUTED: ["nights", "weekends"]},
            "muted by nights, weekends",
        ),
    ],
)
def test_why_an_alert_notifies_no_receiver(status: dict[str, list[str]], hushed: str) -> None:
    """Time intervals suppress an alert too, and have a list of their own (alertmanager, api/v2/openapi.yaml)."""
    one = {
        "labels": {"alertname": NAME},
        "receivers": [{"name": "pager"}],
        "status": {"state": SUPPRESSED, **status},
    }
    with monitoring({"/api/v2/alerts": [one]}) as url:
        (alert,) = Monitor(url).alerts([NAME])
    assert alert.hushed == hushed


def test_a_silence_that_may_hit_is_no_pass(tmp_path: Path) -> None:
    """It names a label that the plan does not tell; with that label it is clear."""
    rule = {"name": NAME, "labels": {}, "duration": 5, "health": "ok"}
    silence = {
        "matchers": [{"name": "team", "value": "web", "isRegex": False, "isEqual": True}],
        "status": {"state": "active"},
        "endsAt": "2100-01-01",
        "createdBy": "somebody",
        "comment": "",
    }
    answers = {
        "/api/v1/rules": {"data": {"groups": [{"rules": [rule]}]}},
        "/api/v1/alertmanagers": {"data": {"activeAlertmanagers": [{"url": "http://alerts"}]}},
        "/api/v2/silences": [silence],
    }

    def verdict(**expected: Any) -> Verdict:
        judge = Judge()
        judge_ready(judge, plan(url, **expected), tmp_path)
        return judge.conclude()[0]

    with monitoring(answers) as url:
        assert verdict() is Verdict.INCONCLUSIVE
        assert verdict(labels={"team": "web"}) is Verdict.FAILED
        assert verdict(labels={"team": "shop"}) is Verdict.PASSED
        assert verdict(labels={"team": "shop"}, fires="4s") is Verdict.FAILED
        rule["health"] = "unknown"
        assert verdict(labels={"team": "shop"}) is Verdict.INCONCLUSIVE


def test_a_rule_of_another_cluster_is_none(tmp_path: Path) -> None:
    """What a template becomes is not known before the alert fires, and a silence may hit it; a fixed label is known."""
    rule = {
        "name": NAME,
        "labels": {"cluster": "{{ $labels.cluster }}"},
        "duration": 5,
        "health": "ok",
    }
    silence = {
        "matchers": [{"name": "cluster", "value": "east", "isRegex": False, "isEqual": True}],
        "status": {"state": "active"},
        "endsAt": "2100-01-01",
        "createdBy": "somebody",
        "comment": "",
    }
    answers: dict[str, Any] = {
        "/api/v1/rules": {"data": {"groups": [{"rules": [rule]}]}},
        "/api/v1/alertmanagers": {"data": {"activeAlertmanagers": [{"url": "http://alerts"}]}},
        "/api/v2/silences": [silence],
    }

    def judged(**labels: str) -> tuple[Verdict, list[str]]:
        judge = Judge()
        judge_ready(judge, plan(url, labels=labels), tmp_path)
        return judge.conclude()[0], detection.codes(judge)

    with monitoring(answers) as url:
        assert judged() == (Verdict.INCONCLUSIVE, [])
        assert judged(cluster="east") == (Verdict.FAILED, ["alert-silenced"])
        assert judged(cluster="west") == (Verdict.PASSED, [])
        rule["labels"] = {"cluster": "west"}
        assert judged(cluster="east") == (Verdict.FAILED, ["alert-rule-missing"])


METRICS = """\
# TYPE alertmanager_notification_requests_total counter
alertmanager_notification_requests_total{integration="email"} 2
alertmanager_notification_requests_total{integration="webhook"} %d
alertmanager_notification_requests_failed_total{integration="webhook"} %d
alertmanager_cluster_members %d
process_start_time_seconds 1.7e+09
"""


@pytest.mark.parametrize(
    ("after", "fires", "lasts", "verdict", "codes", "says"),
    [
        (METRICS % (7, 3, 1), "30s", True, Verdict.PASSED, [], ""),
        (METRICS % (9, 6, 1), "300ms", True, Verdict.FAILED, ["notification-not-sent"], ""),
        (METRICS % (6, 3, 3), "300ms", True, Verdict.INCONCLUSIVE, [], "one of 3"),
        (
            "alertmanager_alerts 1\n",
            "30s",
            True,
            Verdict.INCONCLUSIVE,
            [],
            "does not count notifications",
        ),
        (METRICS % (7, 3, 1), "30s", False, Verdict.FAILED, ["alert-resolves-early"], ""),
    ],
)
def test_a_notification_counts_when_it_arrived(
    tmp_path: Path,
    after: str,
    fires: str,
    lasts: bool,
    verdict: Verdict,
    codes: list[str],
    says: str,
) -> None:
    """Alertmanager has the alert and knows its receiver; that is not all, and the alert has to last as long as the
    loss."""
    one = {
        "labels": {"alertname": NAME},
        "receivers": [{"name": "pager"}],
        "status": {"state": "active"},
    }
    answers: dict[str, Any] = {"/api/v2/alerts": [], "/metrics": METRICS % (6, 3, 1)}
    with (
        monitoring(answers) as url,
        AlertWatch(plan(url, receiver="pager", fires=fires, ends="30s"), tmp_path) as alarm,
    ):
        loss = Fault("the loss", clock.now(), clock.now())
        answers |= {"/api/v2/alerts": [one], "/metrics": after}
        alarm.await_told(loss)
        if not lasts:
            answers["/api/v2/alerts"] = []
            soon(lambda: not alarm.looks[-1].alerts[NAME], "the end of the alert is seen")
        given = Fault("the return", clock.now(), clock.now())
        answers["/api/v2/alerts"] = []
        alarm.await_ended(given)
    judge = Judge()
    judge_notifications(judge, alarm, loss, given)
    found, reason = judge.conclude()
    assert (found, detection.codes(judge), says in reason) == (verdict, codes, True), reason
