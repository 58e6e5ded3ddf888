"""The operations on one kind."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping
from contextlib import nullcontext
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, TransportError
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.model import LABEL_RUN, ObjectRef

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.discovery import Kind, Requests
    from pytest_k8sha.core.kubernetes.objects import Object

__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here


FIELD_MANAGER = "pytest-k8sha"
PAGE = 500
SMALL_PAGE = 200
"""For callers that reduce each page to save memory: a parsed pod takes about 40 kB."""
SILENCE = 10.0
"""Seconds without data after which a watch is considered half-open. Bookmarks arrive at most once a minute, so silence
only causes a reconnect from the last resourceVersion, never an error."""
_STRICT = {"fieldValidation": "Strict", "fieldManager": FIELD_MANAGER}


@dataclass(frozen=True)
class Event:
    """``type`` is ADDED, MODIFIED, DELETED or RELISTED (``object`` is then a list of all there is)."""

    type: str
    object: Any


def storage_key(item: Object) -> str:
    """Returns the text by which etcd sorts the objects of a kind."""
    meta = item.get("metadata") or {}
    return f"{meta.get('namespace') or ''}/{meta.get('name')}"


class Resource:
    """Get, list, create, apply, patch, delete and watch objects of one kind, as plain dictionaries.

    Every method raises `ApiError` and `TransportError`. ``dry_run`` asks the server to rehearse (``dryRun=All``).
    """

    def __init__(self, client: Requests, kind: Kind) -> None:
        self.client = client
        self.kind = kind
        self.on_write: Callable[[str], None] | None = None
        """Called with the namespace of each object that was created or changed."""

    def get(self, name: str, namespace: str = "", *, subresource: str = "") -> Object:
        return self._typed(self.client.request("GET", self.kind.path(namespace, name, subresource)))

    def find(self, name: str, namespace: str = "") -> Object | None:
        """Returns the object, or None if it does not exist."""
        with ApiError.suppress(404):
            return self.get(name, namespace)
        return None

    def list(
        self,
        namespace: str = "",
        *,
        labels: str | None = None,
        fields: str | None = None,
        each_page: Callable[[list[Object]], None] | None = None,
    ) -> list[Object]:
        """Returns all objects, fetched page by page, with the kind and apiVersion that lists omit. If the continue
        token expires, lists all objects again in one request, as client-go does.

        The API guarantees no order, so they are sorted by namespace and name, as etcd does."""
        items: list[Object] = []
        limit = SMALL_PAGE if each_page else PAGE
        query: dict[str, Any] = {"limit": limit, "labelSelector": labels, "fieldSelector": fields}
        while True:
            try:
                answer = self.client.request("GET", self.kind.path(namespace), query=query)
            except ApiError as error:
                # 410: the continue token has expired. Start again without pages, but only once.
                if error.status != 410 or not (query.get("continue") and query["limit"]):
                    raise
                items.clear()
                query.update({"continue": None, "limit": None})
                continue

            if each_page:
                each_page(answer.get("items") or [])

            items += answer.get("items") or []
            query["continue"] = answer.get("metadata", {}).get("continue")
            if not query["continue"]:
                return sorted(map(self._typed, items), key=storage_key)

    def create(
        self, body: Mapping[str, Any], namespace: str = "", *, dry_run: bool = False
    ) -> Object:
        where = namespace or (body.get("metadata") or {}).get("namespace", "")
        query = {**_STRICT, "dryRun": "All" if dry_run else None}
        full = {"apiVersion": self.kind.api_version, "kind": self.kind.kind, **body}
        answer = self.client.request("POST", self.kind.path(where), query=query, body=full)
        return self._written(answer, dry_run=dry_run)

    def apply(
        self,
        body: Mapping[str, Any],
        namespace: str = "",
        *,
        dry_run: bool = False,
        force: bool = True,
    ) -> Object:
        """Server-side apply with strict validation.

        A new object is labelled as belonging to the run. An existing object that the run does not own is changed but
        never labelled, so that no cleanup deletes it.
        """
        ref = ObjectRef.of(dict(body))
        where = namespace or ref.namespace
        query = {**_STRICT, "force": force, "dryRun": "All" if dry_run else None}
        full: Object = {"apiVersion": self.kind.api_version, "kind": self.kind.kind, **body}
        existing = self.find(ref.name, where)
        run = self.client.guard.run
        if existing is None or labels_of(existing).get(LABEL_RUN) == run.id:
            full = self.client.guard.stamp(full)

        path = self.kind.path(where, ref.name)
        answer = self.client.request(
            "PATCH", path, query=query, body=full, content_type="application/apply-patch+yaml"
        )
        if existing is None and not dry_run and self.kind.qualified == "namespaces":
            self.client.guard.namespaces.add(ref.name)
        return self._written(answer, dry_run=dry_run)

    def patch(
        self,
        name: str,
        patch: Any,
        namespace: str = "",
        *,
        subresource: str = "",
        content_type: str = "application/merge-patch+json",
        dry_run: bool = False,
    ) -> Object:
        """A merge patch by default; a list is a JSON patch with ``application/json-patch+json``."""
        query = {"dryRun": "All"} if dry_run else None
        path = self.kind.path(namespace, name, subresource)
        answer = self.client.request(
            "PATCH", path, query=query, body=patch, content_type=content_type
        )
        return self._written(answer, dry_run=dry_run)

    def replace(
        self,
        body: Mapping[str, Any],
        namespace: str = "",
        *,
        subresource: str = "",
        dry_run: bool = False,
    ) -> Object:
        ref = ObjectRef.of(dict(body))
        path = self.kind.path(namespace or ref.namespace, ref.name, subresource)
        query = {"dryRun": "All"} if dry_run else None
        answer = self.client.request("PUT", path, query=query, body=dict(body))
        return self._written(answer, dry_run=dry_run)

    def delete(
        self,
        name: str,
        namespace: str = "",
        *,
        uid: str = "",
        grace: int | None = None,
        dry_run: bool = False,
        missing_ok: bool = False,
    ) -> None:
        """Deletes in the background. ``uid`` is a precondition, ``grace`` is in seconds, and ``missing_ok`` ignores an
        object that is already gone (404)."""
        options: Object = {
            "apiVersion": "v1",
            "kind": "DeleteOptions",
            "propagationPolicy": "Background",
        }
        if uid:
            options["preconditions"] = {"uid": uid}
        if grace is not None:
            options["gracePeriodSeconds"] = grace
        if dry_run:
            options["dryRun"] = ["All"]  # the server ignores the query if there is a body

        query = {"dryRun": "All"} if dry_run else None
        with ApiError.suppress(404) if missing_ok else nullcontext():
            self.client.request(
                "DELETE", self.kind.path(namespace, name), query=query, body=options
            )

    def watch(
        self,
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
        path = self.kind.path(namespace)
        selectors = {"labelSelector": labels, "fieldSelector": fields}

        while not deadline.passed:
            if version is None:
                answer = self.client.request("GET", path, query=selectors)
                version = answer["metadata"]["resourceVersion"]
                yield Event("RELISTED", answer.get("items") or [])

            try:
                for event in self._events(path, selectors | {"resourceVersion": version}, deadline):
                    version = event.object["metadata"]["resourceVersion"]
                    if event.type != "BOOKMARK":
                        yield event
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

    def _events(self, path: str, query: Object, deadline: clock.Deadline) -> Iterator[Event]:
        """Yields the events of one connection. Raises `ApiError` for one of the type ERROR."""
        query = {**query, "watch": "true", "allowWatchBookmarks": "true"}
        query["timeoutSeconds"] = max(1, int(deadline.left))
        silence = min(SILENCE, max(0.1, deadline.left))

        for event in map(json.loads, self.client.stream(path, query=query, timeout=silence)):
            item = event["object"]
            if event["type"] == "ERROR":
                reason, message = item.get("reason", ""), item.get("message", "")
                code = item.get("code", 500)
                raise ApiError(code, method="WATCH", path=path, reason=reason, message=message)
            yield Event(event["type"], item)

    def _written(self, answer: Any, *, dry_run: bool) -> Object:
        stored = self._typed(answer)
        if self.on_write and self.kind.namespaced and not dry_run:
            self.on_write(ObjectRef.of(stored).namespace)
        return stored

    def _typed(self, item: Any) -> Object:
        if not isinstance(item, dict):
            return {}
        item.setdefault("kind", self.kind.kind)  # the items of a list come without
        item.setdefault("apiVersion", self.kind.api_version)
        return item
