"""A client for Alertmanager's alerts and silences (API v2,
https://github.com/prometheus/alertmanager/blob/main/api/v2/openapi.yaml), its notification metrics, and the rules of
Prometheus (API v1, https://prometheus.io/docs/prometheus/latest/querying/api/#rules)."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote

from pytest_k8sha.core import http_request
from pytest_k8sha.extension import Inconclusive, redact_text

TIMEOUT = 5.0
_REQUESTS = "alertmanager_notification_requests_total"
_FAILED = "alertmanager_notification_requests_failed_total"
_SPECIAL = re.compile(r"([\\.+*?()|\[\]{}^$])")


@dataclass(frozen=True)
class Alert:
    """An unresolved alert. ``hushed`` says why it is suppressed; empty if it is not."""

    labels: Mapping[str, str]
    receivers: tuple[str, ...]
    hushed: str = ""


@dataclass(frozen=True)
class Sent:
    """The notification count of one Alertmanager. ``arrived`` is the number delivered to any receiver, ``process``
    identifies the Alertmanager, and ``peers`` is the size of its cluster, including itself."""

    arrived: float
    process: float
    peers: int


@dataclass(frozen=True)
class Silence:
    """An active silence. Each matcher is (label name, value, is regex, is equal)."""

    matchers: tuple[tuple[str, str, bool, bool], ...]
    said: str

    def hits(self, labels: Mapping[str, str]) -> bool | None:
        """Whether it silences an alert with these labels; None if that depends on other labels."""
        fits = [
            _fits(labels.get(name), value, regex=regex, equal=equal)
            for name, value, regex, equal in self.matchers
        ]
        if False in fits:
            return False
        return None if None in fits else True


def _fits(actual: str | None, value: str, *, regex: bool, equal: bool) -> bool | None:
    if actual is None:
        return None
    matches = bool(re.fullmatch(value, actual)) if regex else actual == value
    return matches is equal


@dataclass(frozen=True)
class Rule:
    """An alerting rule. ``wait`` is its ``for`` in seconds; ``health`` is ok, err or unknown."""

    name: str
    labels: Mapping[str, str]
    wait: float
    health: str
    problem: str = ""


@dataclass(frozen=True)
class Monitor:
    """``alertmanager`` and ``prometheus`` are base URLs; ``token`` is sent with each request.

    Every method raises `Inconclusive` without a usable response.
    """

    alertmanager: str
    prometheus: str = ""
    token: str = field(default="", repr=False)

    def alerts(self, names: Iterable[str]) -> list[Alert]:
        """Returns the unresolved alerts with these names (``alertname``), including silenced and inhibited ones."""
        pattern = "|".join(_SPECIAL.sub(r"\\\1", name) for name in names)
        label_filter = quote(f"alertname=~{json.dumps(pattern)}", safe="")
        return [
            _alert(alert)
            for alert in self._get(self.alertmanager, f"/api/v2/alerts?filter={label_filter}")
        ]

    def sent(self) -> Sent:
        """Counts delivered notifications from Alertmanager's request metrics, which are updated when a request ends.
        The notification metrics are updated at the start, and would count one that is still being retried."""
        text = self._request(self.alertmanager, "/metrics").text
        metrics: dict[str, list[float]] = {}
        for line in text.splitlines():
            if not line.startswith("#"):
                series, _, value = line.rpartition(" ")
                with suppress(ValueError):
                    metrics.setdefault(series.partition("{")[0], []).append(float(value))

        if _REQUESTS not in metrics:
            raise Inconclusive(
                f"{self.alertmanager}/metrics does not count notifications: it has no {_REQUESTS}"
            )

        arrived = sum(metrics[_REQUESTS]) - sum(metrics.get(_FAILED, []))
        started = metrics.get("process_start_time_seconds", [0.0])[0]
        return Sent(arrived, started, int(metrics.get("alertmanager_cluster_members", [1.0])[0]))

    def silences(self) -> list[Silence]:
        """Returns the active silences."""
        active = []
        for silence in self._get(self.alertmanager, "/api/v2/silences"):
            if silence["status"]["state"] != "active":
                continue

            matchers = tuple(
                (each["name"], each["value"], each["isRegex"], each.get("isEqual", True))
                for each in silence["matchers"]
            )
            description = f"until {silence['endsAt']}, by {silence['createdBy']}: {redact_text(silence['comment'])}"
            active.append(Silence(matchers, description))
        return active

    def rules(self) -> list[Rule]:
        """The alerting rules that Prometheus has loaded."""
        groups = self._get(self.prometheus, "/api/v1/rules?type=alert")["data"]["groups"]
        return [
            Rule(
                r["name"],
                r["labels"],
                float(r["duration"]),
                r["health"],
                redact_text(r.get("lastError", "")),
            )
            for group in groups
            for r in group["rules"]
        ]

    def receivers(self) -> list[str]:
        """The Alertmanagers that Prometheus sends its alerts to."""
        alertmanagers = self._get(self.prometheus, "/api/v1/alertmanagers")["data"][
            "activeAlertmanagers"
        ]
        return [alertmanager["url"] for alertmanager in alertmanagers]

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
            reply = http_request.ask("GET", url, timeout=TIMEOUT, headers=headers)
        except http_request.FAILURES as error:
            raise Inconclusive(f"{base} does not answer: {type(error).__name__} {error}") from error

        if reply.status != 200:
            raise Inconclusive(f"{url} returned {reply.status}: {reply.text[:200]}")
        return reply


def _alert(alert: Mapping[str, Any]) -> Alert:
    status = alert["status"]
    # The last by time intervals.
    reasons = {"silenced": "silencedBy", "inhibited": "inhibitedBy", "muted": "mutedBy"}
    why = "; ".join(
        f"{how} by {', '.join(status[key])}" for how, key in reasons.items() if status.get(key)
    )
    receivers = tuple(receiver["name"] for receiver in alert["receivers"])
    return Alert(
        alert["labels"], receivers, (why or "suppressed") if status["state"] == "suppressed" else ""
    )
