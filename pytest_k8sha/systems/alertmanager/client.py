"""A client that reads the state of alerting from Alertmanager and Prometheus.

Prometheus evaluates alerting rules (`Rule`), and sends the alerts that fire to Alertmanager
(`Alert`). Unless a silence (`Silence`), an inhibition or a time interval suppresses an alert,
Alertmanager notifies a receiver, which its metrics count (`Sent`). `Monitor` reads all four.

- Alertmanager: https://github.com/prometheus/alertmanager/blob/main/api/v2/openapi.yaml
- Prometheus: https://prometheus.io/docs/prometheus/latest/querying/api/#rules
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, NamedTuple
from urllib.parse import quote

from pytest_k8sha.core.network import http_request
from pytest_k8sha.extension import Inconclusive, redact_text

TIMEOUT = 5.0
_REQUESTS_METRIC = "alertmanager_notification_requests_total"
_FAILED_REQUESTS_METRIC = "alertmanager_notification_requests_failed_total"
_REGEX_METACHARACTER = re.compile(r"([\\.+*?()|\[\]{}^$])")


@dataclass(frozen=True)
class Alert:
    """An alert that Alertmanager has received, and that is not resolved."""

    labels: Mapping[str, str]
    receivers: tuple[str, ...]
    """The names of the receivers to which it is routed."""
    hushed: str = ""
    """Why it is suppressed, such as "silenced by ID"; empty if it is not."""


@dataclass(frozen=True)
class Sent:
    """The notification count of one Alertmanager replica."""

    arrived: float
    """The number of notifications that it has delivered, to any receiver."""
    process: float
    """The start time of its process, which tells replicas and restarts apart."""
    peers: int
    """The number of replicas in its cluster, including itself."""


class Matcher(NamedTuple):
    """A condition on a label. For ``job!~"a.*"``, it is a regular expression, and not an equality."""

    name: str
    value: str
    is_regex: bool
    is_equal: bool

    def holds(self, labels: Mapping[str, str]) -> bool | None:
        """Returns None if the value of its label is unknown."""
        actual = labels.get(self.name)
        if actual is None:
            return None
        matches = bool(re.fullmatch(self.value, actual)) if self.is_regex else actual == self.value
        return matches is self.is_equal


@dataclass(frozen=True)
class Silence:
    """An active silence. It suppresses the alerts for which all of its matchers hold."""

    matchers: tuple[Matcher, ...]
    said: str
    """A description for messages: when it ends, who created it, and its comment."""

    def hits(self, labels: Mapping[str, str]) -> bool | None:
        """Whether it silences an alert with these labels; None if that depends on other labels."""
        results = [matcher.holds(labels) for matcher in self.matchers]
        if False in results:
            return False
        if None in results:
            return None
        return True


@dataclass(frozen=True)
class Rule:
    """An alerting rule that Prometheus has loaded."""

    name: str
    labels: Mapping[str, str]
    wait: float
    """Its ``for``: the seconds for which the expression must hold before the alert fires."""
    health: str
    """The result of its last evaluation: "ok", "err", or "unknown" before the first one."""
    problem: str = ""
    """The error of its last evaluation."""


@dataclass(frozen=True)
class Monitor:
    """A read-only client for one Alertmanager and, optionally, one Prometheus.

    ``alertmanager`` and ``prometheus`` are base URLs; ``token`` is sent with each request.

    Every method raises `Inconclusive` without a usable response.
    """

    alertmanager: str
    prometheus: str = ""
    token: str = field(default="", repr=False)

    def alerts(self, names: Iterable[str]) -> list[Alert]:
        """Returns the unresolved alerts with these names (``alertname``), including silenced and inhibited ones."""
        pattern = "|".join(_REGEX_METACHARACTER.sub(r"\\\1", name) for name in names)
        label_filter = quote(f"alertname=~{json.dumps(pattern)}", safe="")
        alerts = self._get(self.alertmanager, f"/api/v2/alerts?filter={label_filter}")
        return [_parse_alert(alert) for alert in alerts]

    def sent(self) -> Sent:
        """Returns how many notifications Alertmanager has delivered.

        It uses the request metrics, which are updated when a request ends. The notification metrics
        are updated at the start, and would count a notification that is still being retried.
        """
        metrics = _parse_metrics(self._request(self.alertmanager, "/metrics").text)
        if _REQUESTS_METRIC not in metrics:
            raise Inconclusive(
                f"{self.alertmanager}/metrics does not count notifications: it has no {_REQUESTS_METRIC}"
            )

        arrived = sum(metrics[_REQUESTS_METRIC]) - sum(metrics.get(_FAILED_REQUESTS_METRIC, []))
        started = metrics.get("process_start_time_seconds", [0.0])[0]
        peers = int(metrics.get("alertmanager_cluster_members", [1.0])[0])
        return Sent(arrived, started, peers)

    def silences(self) -> list[Silence]:
        """Returns the active silences."""
        active = []
        for silence in self._get(self.alertmanager, "/api/v2/silences"):
            if silence["status"]["state"] != "active":
                continue

            matchers = tuple(
                Matcher(each["name"], each["value"], each["isRegex"], each.get("isEqual", True))
                for each in silence["matchers"]
            )
            description = f"until {silence['endsAt']}, by {silence['createdBy']}: {redact_text(silence['comment'])}"
            active.append(Silence(matchers, description))
        return active

    def rules(self) -> list[Rule]:
        """Returns the alerting rules that Prometheus has loaded."""
        groups = self._get(self.prometheus, "/api/v1/rules?type=alert")["data"]["groups"]
        rules = []
        for group in groups:
            rules += [_parse_rule(rule) for rule in group["rules"]]
        return rules

    def receivers(self) -> list[str]:
        """Returns the URLs of the Alertmanagers to which Prometheus sends its alerts."""
        discovered = self._get(self.prometheus, "/api/v1/alertmanagers")["data"]
        return [alertmanager["url"] for alertmanager in discovered["activeAlertmanagers"]]

    def _get(self, base: str, path: str) -> Any:
        reply = self._request(base, path)
        try:
            return json.loads(reply.body)
        except ValueError as error:
            raise Inconclusive(
                f"{base}{path} did not answer with JSON: {reply.text[:200]!r}"
            ) from error

    def _request(self, base: str, path: str) -> http_request.Reply:
        url = base.rstrip("/") + path
        headers = {"Authorization": f"Bearer {self.token}"} if self.token else {}
        try:
            reply = http_request.ask("GET", url, timeout=TIMEOUT, headers=headers, use_proxy=True)
        except OSError as error:
            raise Inconclusive(f"{base} does not answer: {type(error).__name__} {error}") from error

        if reply.status != 200:
            raise Inconclusive(f"{url} returned {reply.status}: {reply.text[:200]}")
        return reply


def _parse_metrics(text: str) -> dict[str, list[float]]:
    """Returns the values of each metric, one for each line such as ``name{label="a"} 3``."""
    metrics: dict[str, list[float]] = {}
    for line in text.splitlines():
        if line.startswith("#"):
            continue

        series, _, value = line.rpartition(" ")
        name = series.partition("{")[0]
        with suppress(ValueError):
            metrics.setdefault(name, []).append(float(value))
    return metrics


def _parse_rule(rule: Mapping[str, Any]) -> Rule:
    return Rule(
        name=rule["name"],
        labels=rule["labels"],
        wait=float(rule["duration"]),
        health=rule["health"],
        problem=redact_text(rule.get("lastError", "")),
    )


def _parse_alert(alert: Mapping[str, Any]) -> Alert:
    status = alert["status"]
    # These fields list the silences, the other alerts and the time intervals that suppress it.
    fields = {"silenced": "silencedBy", "inhibited": "inhibitedBy", "muted": "mutedBy"}
    reasons = []
    for verb, key in fields.items():
        if status.get(key):
            reasons.append(f"{verb} by {', '.join(status[key])}")

    suppression = ""
    if status["state"] == "suppressed":
        suppression = "; ".join(reasons) or "suppressed"

    receivers = tuple(receiver["name"] for receiver in alert["receivers"])
    return Alert(alert["labels"], receivers, suppression)
