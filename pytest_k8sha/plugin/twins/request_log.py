"""Observes the requests of one check on a copy, so that what was not copied does not look absent."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sized
from dataclasses import dataclass, field
from typing import Any

from pytest_k8sha.clusters.providers.twin.placeholders import PLACEHOLDER
from pytest_k8sha.clusters.providers.twin.resources import is_built_in
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.safety.guard import REVIEWS, Target

_OPERATIONS = {"POST": "CREATE", "PUT": "UPDATE", "PATCH": "UPDATE", "DELETE": "DELETE"}


@dataclass(frozen=True)
class Write:
    """A write request, as admission sees it. ``labels`` are those of a new object; None for other writes."""

    operation: str
    group: str
    resource: str
    namespace: str
    labels: tuple[tuple[str, str], ...] | None = None
    name: str = ""


@dataclass
class RequestLog:
    """Logs the writes of a check, and refuses its reads of what was not copied.

    It is a `pytest_k8sha.core.safety.guard.Observer`. ``unread`` says for each resource that was
    not copied why not.
    """

    administrator: str
    unread: Mapping[str, str]
    findings: Sized
    writes: list[tuple[int, Write]] = field(default_factory=list)
    """Each write with the number of findings that preceded it."""
    redacted: set[str] = field(default_factory=set)
    """The listed resources that lack values."""
    _created: set[str] = field(default_factory=set)

    def sending(self, identity: str, method: str, path: str, body: Any) -> None:
        """Raises a 403 if the administrator reads what was not copied. RBAC decides the reads of tenants."""
        target = Target.of(path)
        resource = _resource(target)
        if method in _OPERATIONS and (target.group, target.resource) not in REVIEWS:
            is_new = method == "POST" and not target.subresource
            labels = tuple((value_at(body, "metadata.labels") or {}).items()) if is_new else None
            name = f"{target.resource}/{target.subresource}".rstrip("/")
            write = Write(
                _OPERATIONS[method], target.group, name, target.namespace, labels, target.name
            )
            self.writes.append((len(self.findings), write))
        elif method == "GET" and identity == self.administrator and path not in self._created:
            if path == "/metrics":
                message = "the metrics of a copy are not those of its source"
            elif resource in self.unread and resource != "namespaces":
                # Namespaces stay readable, because one of them records the origin of the copy.
                message = f"the {resource} of the source were not copied ({self.unread[resource]})"
            else:
                return
            raise ApiError(403, method=method, path=path, reason="Forbidden", message=message)

    def answered(self, method: str, path: str, answer: Any) -> None:
        """Records which objects the check created, and which lists have redacted values."""
        if method == "POST":
            self._created.add(f"{path}/{value_at(answer, 'metadata.name')}")
            return

        items = value_at(answer, "items") if method == "GET" else None
        if not items:
            return

        resource = _resource(Target.of(path))
        if resource == "configmaps":
            self.redacted.add(resource)
        elif not is_built_in(resource):
            specs = (json.dumps(item.get("spec")) for item in items)
            if any(PLACEHOLDER.search(spec) for spec in specs):
                self.redacted.add(resource)


def _resource(target: Target) -> str:
    return f"{target.resource}.{target.group}".rstrip(".")
