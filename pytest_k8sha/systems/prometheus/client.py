"""A `MetricsClient` for the HTTP API v1 of Prometheus, which Thanos, Mimir and VictoriaMetrics serve too."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from math import inf
from typing import Any
from urllib.parse import quote, urlencode, urlsplit

import promql_parser as ast

from pytest_k8sha.core import clock
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.network.http_auth import HttpAuth
from pytest_k8sha.core.safety.redact import MASK, Redactor
from pytest_k8sha.core.text import one_line
from pytest_k8sha.experiments.probes.metric_sources import (
    ClusterAges,
    LoadedRule,
    MetricSample,
    MissingSeries,
)
from pytest_k8sha.extension import Inconclusive, redact_text
from pytest_k8sha.systems.prometheus import promql, sigv4
from pytest_k8sha.systems.prometheus.series_search import SeriesSearch

TIMEOUT = 20.0
_SOURCE_LABELS = ("cluster", "job")
"""Data is stale if any value of these labels has only old samples. A single target may have been replaced."""


class _NotServed(Inconclusive):
    """The server does not have this part of the API."""


@dataclass
class Client:
    """Queries one Prometheus or Thanos server. A request that fails raises `Inconclusive`.

    ``complete`` holds the query parameters that make the server refuse to return a partial result.
    """

    url: str
    token: str = field(default="", repr=False)
    complete: Mapping[str, str] = field(default_factory=dict)
    auth: HttpAuth = field(default_factory=HttpAuth)
    auth_keys: str = "`token`, `username` and `password`, `sigv4Region`, or `headers`"
    """The settings that the remedy for a refused request names."""

    def __post_init__(self) -> None:
        region = self.auth.sigv4_region
        self._signer = sigv4.Signer(region) if region else None

    def with_auth(self, auth: HttpAuth) -> Client:
        """Returns a client that uses ``auth`` for each request."""
        return replace(self, auth=auth)

    def evaluate(self, query: str, *, time: float | None = None) -> list[MetricSample]:
        """Runs an instant query. Raises `Inconclusive` on a warning, because series may then be missing."""
        at = {} if time is None else {"time": f"{time:.0f}"}
        samples, warnings = self._request("query", _samples, query=query, **at, **self.complete)
        if warnings:
            raise Inconclusive(f"the response of {self.url} may be incomplete: {warnings[0]}")
        return samples

    def data_age(self, query: str, labels: Iterable[str]) -> float | None:
        """Returns the age in seconds of the stalest data that a query reads, or None if it finds no series.

        Series are grouped by ``labels``, cluster and job. A group is as old as its newest sample.
        """
        grouping = ", ".join(
            promql.label_text(label) for label in sorted({*labels, *_SOURCE_LABELS} - {"__name__"})
        )
        root = promql.parse(query)
        ranges = [node for node in promql.walk(root) if isinstance(node, ast.MatrixSelector)]
        window = max((int(node.range.total_seconds()) for node in ranges), default=0)

        ages = []
        for selector in dict.fromkeys(map(promql.selector_text, promql.current_selectors(root))):
            oldest = self.evaluate(f"max(time() - max by ({grouping}) (timestamp({selector})))")
            if oldest:
                ages.append(oldest[0].value)
            elif window and self.evaluate(f"count(last_over_time({selector}[{window}s]))"):
                ages.append(inf)  # the series has ended, but a range may still include it
        return max(ages, default=None)

    def cluster_ages(self, label: str, selector: str = "") -> ClusterAges:
        """Returns the age in seconds of the newest sample for each value of ``label``, which names the clusters.

        Reads the series of ``selector``, by default ``up``. The ``up`` of a target that is down does not count.
        """
        # The line breaks end a comment in the user's selector.
        query = f"time() - max by ({label}, job) (timestamp(\n{selector or 'up'}\n) unless up == 0)"
        # A partial result is accepted here, and its warnings go to the caller.
        samples, warnings = self._request("query", _samples, query=query)
        ages: dict[str, float] = {}
        for sample in samples:
            if sample.labels.get("job") in self._federation_jobs:
                continue
            cluster = sample.labels.get(label, "")
            age = max(sample.value, 0.0)  # negative if the sender's clock is ahead
            ages[cluster] = min(age, ages.get(cluster, inf))
        return ClusterAges(ages, warnings)

    @cached_property
    def _federation_jobs(self) -> set[str]:
        """The jobs that scrape ``/federate`` of another Prometheus.

        The ``up`` of such a job is fresh, and may name a cluster, even if the job brings no series.
        """

        def jobs(data: Any) -> set[str]:
            targets = data["activeTargets"] or []
            return {
                target["labels"]["job"]
                for target in targets
                if urlsplit(target["scrapeUrl"]).path.endswith("/federate")
            }

        try:
            names, _ = self._request("targets", jobs, state="active")
        except _NotServed:
            return set()
        return names

    def rules(self) -> list[LoadedRule]:
        """Returns the alerting and recording rules that the server has loaded."""
        rules, _ = self._request("rules", _rules)
        return rules

    def reload_problem(self) -> str:
        """Describes a failed reload of the configuration. Returns "" if the server reports none."""
        try:
            succeeded, _ = self._request(
                "status/runtimeinfo", lambda data: data.get("reloadConfigSuccess")
            )
        except _NotServed:
            return ""

        if succeeded is not False:
            return ""

        return "its last reload failed, so it runs an older configuration"

    def missing_series(
        self, rules: Sequence[LoadedRule], history: float, optional: str
    ) -> list[list[MissingSeries]]:
        """Returns, for each rule, the series that it reads and that did not exist in the last ``history`` seconds."""
        start = f"{clock.wall().timestamp() - history:.0f}"
        names, warnings = self._request(
            "label/__name__/values", lambda data: set(data or ()), start=start
        )
        if warnings:
            raise Inconclusive(
                f"the list of metrics of {self.url} may be incomplete: {warnings[0]}"
            )

        recorded = {rule.name for rule in rules if not rule.is_alert}
        search = SeriesSearch(
            lambda query: bool(self.evaluate(query)), names, recorded, int(history), optional
        )
        return [search.missing(rule.query) for rule in rules]

    def _request[T](
        self, path: str, read: Callable[[Any], T], **parameters: str
    ) -> tuple[T, list[str]]:
        """Sends a GET request to the API. Returns what ``read`` makes of the response's data, and the warnings."""
        url = f"{self.url}/api/v1/{path}"
        # SigV4 needs %20 for a space.
        target = f"{url}?{urlencode(parameters, quote_via=quote)}"
        headers = self._headers(target)
        try:
            reply = http_request.ask(
                "GET", target, timeout=TIMEOUT, headers=headers, use_proxy=True
            )
        except OSError as error:
            raise Inconclusive(
                f"{self.url} does not answer: {type(error).__name__} {error}"
            ) from error

        is_refused = reply.status in {401, 403}
        try:
            body = json.loads(reply.body)
            if reply.status == 200 and body["status"] == "success":
                return read(body["data"]), _warnings(body)
            problem = str(body["error"])
        except ValueError, LookupError, TypeError, AttributeError:
            # A gateway gives its reason as text, such as Mimir's "no org id".
            problem = reply.text if is_refused else "the response is not that of the Prometheus API"

        reason = self._excerpt(problem, headers) or "the server gave no reason"
        remedy = None
        if is_refused:
            remedy = f"set or correct {self.auth_keys}; Mimir needs the header X-Scope-OrgID"

        error_type = _NotServed if reply.status == 404 else Inconclusive
        raise error_type(f"{url} returned {reply.status}: {reason}", remedy=remedy)

    def _headers(self, url: str) -> dict[str, str]:
        headers = dict(self.auth.headers)
        if self.token:
            headers["Authorization"] = f"Bearer {self.token}"
        if self._signer:
            return self._signer.signed(url, headers)
        return headers

    def _excerpt(self, text: str, headers: Mapping[str, str]) -> str:
        """Returns the start of an error text without secrets. A server may quote the credentials that it rejects."""
        candidates = (*map(headers.get, sigv4.SECRET_HEADERS), self.token, *self.auth.secrets)
        secrets = [secret for secret in candidates if secret]

        # The redactor finds encoded secrets, but ignores short ones.
        text = Redactor(secrets).text(text)
        for secret in secrets:
            text = text.replace(secret, MASK)

        if text.lstrip().startswith("<"):  # an HTML page
            text = re.sub(r"<[^<>]*>", " ", text)
        return one_line(text)[:300]


def _warnings(body: Any) -> list[str]:
    """Returns why a successful response may be incomplete."""
    # Some versions list hints about the query, such as the name of a counter, among the warnings.
    warnings = [
        text[:300] for text in body.get("warnings") or [] if not text.startswith("PromQL info")
    ]
    if body.get("isPartial"):
        warnings.append("a storage node of VictoriaMetrics did not answer (isPartial)")
    return warnings


def _samples(data: Any) -> list[MetricSample]:
    """Returns the samples of an instant query. The API sends each value as ``[timestamp, "number"]``."""
    if data["resultType"] == "scalar":
        return [MetricSample({}, float(data["result"][1]))]
    return [
        MetricSample(series["metric"], float(series["value"][1])) for series in data["result"] or []
    ]


def _rules(data: Any) -> list[LoadedRule]:
    """Returns the rules in a reply of the rules API."""
    rules = []
    for group in data["groups"] or []:
        for rule in group["rules"] or []:
            rules.append(_loaded_rule(group["name"], rule))
    return rules


def _loaded_rule(group: str, rule: Any) -> LoadedRule:
    error = ""
    if rule["health"] == "err":
        error = redact_text(rule.get("lastError") or "unknown error")[:300]

    alerts = rule.get("alerts") or []
    return LoadedRule(
        group,
        rule["name"],
        rule["query"],
        is_alert=rule["type"] == "alerting",
        is_evaluated=rule["health"] != "unknown",
        error=error,
        firing=[alert["labels"] for alert in alerts if alert["state"] == "firing"],
    )
