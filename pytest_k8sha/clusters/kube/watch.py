"""Watches objects. It relists after a 410, has an idle timeout, and reconnects when the stream closes."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Protocol

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, TransportError

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.discovery import Kind, Requests

SILENCE = 10.0
"""Seconds without data after which the connection is considered half-open. Bookmarks arrive at most once a minute, so
silence only causes a reconnect from the last resourceVersion, never an error."""


@dataclass(frozen=True)
class Event:
    """``type`` is ADDED, MODIFIED, DELETED or RELISTED (``object`` is then a list of all there is)."""

    type: str
    object: Any


class Watched(Protocol):
    """The operations on one kind: a `pytest_k8sha.clusters.kube.resources.Resource`."""

    client: Requests
    kind: Kind


def watch(
    resource: Watched,
    namespace: str = "",
    *,
    labels: str | None = None,
    fields: str | None = None,
    timeout: float = 30.0,
    version: str | None = None,
) -> Iterator[Event]:
    """Yields one RELISTED event first (unless ``version`` is given), then each change, for ``timeout`` seconds.

    A server that closes the stream, a half-open connection and an expired version (410) are answered by a new
    connection or a new list. Raises `ApiError` for a refusal (401, 403, 404).
    """
    deadline = clock.Deadline(timeout)
    path = resource.kind.path(namespace)
    selectors: dict[str, Any] = {"labelSelector": labels, "fieldSelector": fields}
    while not deadline.passed:
        if version is None:
            answer = resource.client.request("GET", path, query=selectors)
            version = answer["metadata"]["resourceVersion"]
            yield Event("RELISTED", answer.get("items") or [])

        query = {
            **selectors,
            "watch": "true",
            "resourceVersion": version,
            "allowWatchBookmarks": "true",
        }
        query["timeoutSeconds"] = max(1, int(deadline.left))
        try:
            silence = min(SILENCE, max(0.1, deadline.left))
            for line in resource.client.stream(path, query=query, timeout=silence):
                event = json.loads(line)
                kind, item = event["type"], event["object"]
                if kind == "ERROR":
                    if item.get("code") == 410:
                        version = None
                        break

                    reason, message = item.get("reason", ""), item.get("message", "")
                    raise ApiError(
                        item.get("code", 500),
                        method="WATCH",
                        path=path,
                        reason=reason,
                        message=message,
                    )

                version = item["metadata"]["resourceVersion"]
                if kind != "BOOKMARK":
                    yield Event(kind, item)
                if deadline.passed:
                    return
        except ApiError as error:
            if error.status == 410:
                version = None
            elif not error.retryable or error.status == 404:
                raise
            else:
                clock.pause(min(0.2, deadline.left))
        except TransportError as error:
            if error.kind not in {"timeout", "truncated"}:
                clock.pause(min(0.2, deadline.left))
