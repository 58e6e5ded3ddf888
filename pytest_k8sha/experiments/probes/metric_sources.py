"""The extension point through which a monitoring system answers queries and lists its rules."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from operator import not_
from pathlib import Path
from typing import TYPE_CHECKING, Protocol, Self, runtime_checkable
from urllib.parse import urlsplit

from pydantic import Field, field_validator, model_validator

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.network.http_auth import AuthSettings, HttpAuth
from pytest_k8sha.core.plan_file import PlanModel
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

DEFAULT_SYSTEM = "prometheus"


@dataclass(frozen=True)
class MetricSample:
    """The current value of one series in the result of a query."""

    labels: Mapping[str, str]
    value: float


@dataclass(frozen=True)
class ClusterAges:
    """The seconds since each cluster's newest sample, by the value of its label. ``warnings`` say why the server's
    response may be incomplete."""

    seconds: Mapping[str, float]
    warnings: Sequence[str] = ()


@dataclass(frozen=True)
class LoadedRule:
    """An alerting or recording rule of a server. ``firing`` has the labels of each of its firing alerts."""

    group: str
    name: str
    query: str
    is_alert: bool
    is_evaluated: bool = True
    error: str = ""
    firing: Sequence[Mapping[str, str]] = ()


@dataclass(frozen=True)
class DeclaredRule:
    """A rule in a file or an object, which ``source`` names."""

    source: str
    group: str
    name: str


@dataclass(frozen=True)
class MissingSeries:
    """A part of a query that selects nothing. It is not ``is_certain`` if the series may appear with a failure."""

    reason: str
    is_certain: bool


class MetricsClient(Protocol):
    """Queries one server of a monitoring system. Every method raises `Inconclusive` without a usable response.

    Implement each method, and name the class as `MetricSource.connect`. The checks then call it like this::

        client = source.connect("http://127.0.0.1:9090", "")
        samples = client.evaluate('up{job="web"}')
        age = client.data_age('up{job="web"}', ["job"])
    """

    def evaluate(self, query: str) -> list[MetricSample]:
        """Returns the current result of a query. A partial result is not usable."""

    def data_age(self, query: str, labels: Iterable[str]) -> float | None:
        """Returns the age in seconds of the stalest data behind a result with these labels; None if it has none."""

    def cluster_ages(self, label: str, selector: str = "") -> ClusterAges:
        """Sends one query for all clusters. Series that the server itself makes about a cluster do not count."""

    def rules(self) -> list[LoadedRule]: ...

    def reload_problem(self) -> str:
        """Returns why the server does not run its current configuration; empty if it reports no problem."""

    def missing_series(
        self, rules: Sequence[LoadedRule], history: float, optional: str
    ) -> list[list[MissingSeries]]:
        """Returns for each rule what it cannot find in the last ``history`` seconds. ``optional`` is a regular
        expression for the metrics that may be missing."""


@runtime_checkable
class AuthenticatingClient(Protocol):
    """A `MetricsClient` that also supports headers, basic authentication and SigV4."""

    def with_auth(self, auth: HttpAuth) -> MetricsClient:
        """Returns a client that uses ``auth`` for each request."""


@dataclass(frozen=True)
class MetricSource:
    """A monitoring system, which a file selects with ``system: NAME``.

    Declare it with ``Lazy("MetricSource", ".metric_sources:METRIC_SOURCES")``::

        METRIC_SOURCES = [
            MetricSource(
                "example",
                connect=ExampleClient,  # a MetricsClient
                query_problem=lambda query: "" if query.strip() else "the query is empty",
                selector_problem=lambda selector: "",
                rules_in_file=read_rule_file,
                rules_on_cluster=list_rules,
            )
        ]
    """

    name: str
    connect: Callable[[str, str], MetricsClient]
    """Gets the base URL, and a bearer token or an empty string."""
    query_problem: Callable[[str], str]
    """Returns why a query cannot be a steady state; empty if it can."""
    selector_problem: Callable[[str], str]
    rules_in_file: Callable[[Path], list[DeclaredRule]]
    """Raises `FileProblems`."""
    rules_on_cluster: Callable[[ConnectedCluster], list[DeclaredRule]]


METRIC_SOURCES: ExtensionPoint[MetricSource] = ExtensionPoint("MetricSource", MetricSource)


class MetricsServer(PlanModel):
    """A server that answers queries."""

    url: str = Field(description="the base URL of its API")
    system: str = Field(
        default=DEFAULT_SYSTEM, description="the monitoring system; docs/monitoring.md lists them"
    )
    token: str = Field(
        default="", description="a bearer token, as env:VARIABLE or file:/ABSOLUTE/PATH"
    )
    # Unless they are set, these are left out of records and digests, which so stay as in earlier releases.
    username: str = Field(
        default="", exclude_if=not_, description="the user for basic authentication"
    )
    password: str = Field(
        default="",
        exclude_if=not_,
        description="its password, as env:VARIABLE or file:/ABSOLUTE/PATH",
    )
    headers: dict[str, str] = Field(
        default={},
        exclude_if=not_,
        description="HTTP headers, such as X-Scope-OrgID; a value can be env:VARIABLE or file:/ABSOLUTE/PATH",
    )
    sigv4_region: str = Field(
        default="",
        alias="sigv4Region",
        exclude_if=not_,
        description="the AWS region for which requests are signed with SigV4",
    )

    def __hash__(self) -> int:
        # The generated method would fail on the dictionary of headers.
        return hash((self.url, self.system))

    @field_validator("url")
    @classmethod
    def _validate_url(cls, url: str) -> str:
        if "@" in url or "?" in url:
            raise ValueError(
                "the URL must have neither credentials nor parameters; use `token`, or `username` and `password`"
            )

        try:
            http_request.checked(url)
        except UsageError as error:
            raise ValueError(str(error)) from error

        # A URL through the API server's service proxy starts with /api/v1/namespaces/, and is a base URL.
        if "/api/v1" in urlsplit(url).path.removeprefix("/api/v1/namespaces/"):
            raise ValueError("give the base URL, without /api/v1")
        return url.rstrip("/")

    @field_validator("system")
    @classmethod
    def _validate_system(cls, name: str) -> str:
        if name not in (names := [source.name for source in METRIC_SOURCES]):
            raise ValueError(f"{name!r} is not a monitoring system; allowed: {', '.join(names)}")
        return name

    @field_validator("token")
    @classmethod
    def _validate_token(cls, reference: str) -> str:
        if not re.fullmatch(r"|env:\w+|file:/.+", reference):
            raise ValueError("a token is a secret; write env:VARIABLE or file:/ABSOLUTE/PATH")
        return reference

    @model_validator(mode="after")
    def _validate_auth(self) -> Self:
        problem = self._auth_settings().problem()
        if problem:
            raise ValueError(problem)
        return self

    def _auth_settings(self) -> AuthSettings:
        return AuthSettings(
            self.token, self.username, self.password, self.headers, self.sigv4_region
        )

    @property
    def source(self) -> MetricSource:
        return next(source for source in METRIC_SOURCES if source.name == self.system)

    def connect(self) -> MetricsClient:
        """Returns a client for this server, without sending a request. Raises `UsageError` if a secret cannot be
        read."""
        settings = self._auth_settings()
        client = self.source.connect(self.url, settings.read_token())
        auth = settings.read()
        if auth == HttpAuth():
            return client

        if not isinstance(client, AuthenticatingClient):
            raise UsageError(
                "this monitoring system supports only a token",
                value=self.system,
                remedy="remove `username`, `password`, `headers` and `sigv4Region`",
            )
        return client.with_auth(auth)
