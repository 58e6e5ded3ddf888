"""Reads which requests a route sends to which Service, and finds those that other routes would not send there."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.clusters.dependencies.routes import route_references
from pytest_k8sha.core.kubernetes.objects import namespace_of, value_at

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_PLAIN_PATH = re.compile(r"[\w/.~%-]*")


@dataclass(frozen=True)
class RouteMatch:
    """Some requests, and the namespace and name of their Service. An empty host matches every host."""

    host: str
    path: str
    path_type: str
    conditions: Object
    """What a request needs besides its path, such as headers or a method."""
    service: tuple[str, str]

    @property
    def is_plain(self) -> bool:
        """Whether only the path counts, and is no pattern."""
        return not self.conditions and not self._is_pattern

    @property
    def _is_pattern(self) -> bool:
        return self.path_type == "RegularExpression" or not _PLAIN_PATH.fullmatch(self.path)

    @property
    def precedence(self) -> tuple[int, bool, int, bool]:
        """Of the matches that include a request, the highest gets it."""
        is_exact = self.path_type == "Exact"
        return len(self.host), is_exact, len(self.path.rstrip("/")), bool(self.conditions)

    def has_host(self, host: str) -> bool:
        return self.host in {host, f"*.{host.partition('.')[2]}", ""}

    def includes(self, other: RouteMatch) -> bool:
        """Whether it is known to match each request of ``other``."""
        if not self.has_host(other.host) or self.conditions not in ({}, other.conditions):
            return False
        if self.path_type == "Exact" or self._is_pattern:
            return (self.path, self.path_type) == (other.path, other.path_type)

        # A prefix matches whole segments.
        return f"{other.path}/".startswith(f"{self.path.rstrip('/')}/")


def matches_of(route: Object) -> Iterator[RouteMatch]:
    """Yields the matches of an Ingress or a Gateway API route."""
    for spec, path, path_type, conditions in _parts(route):
        for host, reference in route_references(route | {"spec": spec}):
            service = reference.get("namespace") or namespace_of(route), reference["name"]
            yield RouteMatch(host, path or "/", path_type, conditions, service)


def is_routed(wanted: RouteMatch, matches: Sequence[RouteMatch]) -> bool:
    """Whether ``matches`` send the requests of ``wanted`` to its Service."""
    # A route without a host is reached under any name, so one host of its Service is enough.
    own_hosts = {match.host for match in matches if match.service == wanted.service}
    hosts = {wanted.host} if wanted.host else own_hosts
    return any(_reaches_service(replace(wanted, host=host), matches) for host in hosts)


def _reaches_service(wanted: RouteMatch, matches: Sequence[RouteMatch]) -> bool:
    including = [match for match in matches if match.includes(wanted)]
    highest = max((match.precedence for match in including), default=None)
    return any(m.service == wanted.service and m.precedence == highest for m in including)


class _Part(NamedTuple):
    """The spec of a route that is cut down to one match."""

    spec: Object
    path: str
    path_type: str
    conditions: Object


def _parts(route: Object) -> Iterator[_Part]:
    spec = route.get("spec") or {}
    if route["kind"] == "Ingress":
        yield _Part({"defaultBackend": spec.get("defaultBackend")}, "/", "Prefix", {})
        for rule in spec.get("rules") or ():
            for entry in value_at(rule, "http.paths") or ():
                part = {"rules": [rule | {"http": {"paths": [entry]}}]}
                yield _Part(part, entry.get("path", ""), entry.get("pathType", ""), {})
        return

    for rule in spec.get("rules") or ():
        for match in rule.get("matches") or [{}]:
            path = match.get("path") or {}
            conditions = {key: value for key, value in match.items() if key != "path"}
            part = spec | {"rules": [rule]}
            yield _Part(part, path.get("value", ""), path.get("type", ""), conditions)
