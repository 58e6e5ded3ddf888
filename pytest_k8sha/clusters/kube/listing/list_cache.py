"""Caches the list of each kind for read-only checks, so that all checks together list each kind once."""

from __future__ import annotations

import pickle
import threading
from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import islice
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.listing.compressed_list import CompressedList
from pytest_k8sha.clusters.kube.resources import SMALL_PAGE
from pytest_k8sha.clusters.usage.source import UsageSource
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.runtime import garbage_collection

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.kube.listing.summaries import Summaries
    from pytest_k8sha.core.kubernetes.objects import Object

Objects = list[dict[str, Any]]


@dataclass
class Snapshot:
    """The lists of one cluster, fetched on first use and then cached. Call `forget` after a change."""

    client: Client
    turn: int = 0
    """How often the cache was cleared. A change means that earlier results may be stale."""
    usage_source: UsageSource = field(default_factory=UsageSource, kw_only=True)
    listed_at: dict[tuple[str, str], float] = field(default_factory=dict)
    """The Unix time of each cached list, by API version and kind."""
    summaries: dict[tuple[str, str], Summaries] = field(default_factory=dict)
    """What remains of the lists that are too large or too sensitive to cache."""
    _lists: dict[tuple[str, str], dict[str, Objects]] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)
    _derived: dict[Hashable, Any] = field(default_factory=dict)
    _large: dict[Hashable, Any] = field(default_factory=dict)
    _compressed: dict[tuple[str, str], CompressedList] = field(default_factory=dict, init=False)

    def list(self, api_version: str, kind: str, namespace: str = "") -> Objects:
        """All objects of a kind, in every namespace or in one. Do not change what it returns.

        The ``managedFields`` of pods and of the group ``apps`` lack ``fieldsV1``, which is half of their size. Pods
        with a controller have none."""
        with self._lock:
            key = (api_version, kind)
            if key not in self._lists:
                with garbage_collection.paused():
                    by_namespace = {"": self._parsed(api_version, kind)}

                for item in by_namespace[""]:
                    name = item["metadata"].get("namespace")
                    if name:
                        by_namespace.setdefault(name, []).append(item)
                self._lists[key] = by_namespace
            return self._lists[key].get(namespace, [])

    def _parsed(self, api_version: str, kind: str) -> Objects:
        key = (api_version, kind)
        if key in self._compressed:
            return compacted(self._compressed[key], *key)

        self.listed_at[key] = clock.epoch()
        return self.client.resource(*key).list(each_page=Compactor(*key))

    def compressed(self, api_version: str, kind: str) -> Sequence[Object]:
        """As `list`, for a kind that can be large. The cache keeps the objects compressed, and a loop parses one at a
        time. Both methods share one request."""
        with self._lock:
            key = (api_version, kind)
            if key in self._lists:
                return self._lists[key][""]

            if key not in self._compressed:
                self.listed_at[key] = clock.epoch()
                with garbage_collection.paused():
                    self._compressed[key] = CompressedList.request(self.client, *key)
            return self._compressed[key]

    def of_kind(self, group: str, kind: str) -> Objects:
        """As `list`, in the preferred version. Empty, without a request, if the kind is not served."""
        api_version = self._preferred_version(group, kind)
        return self.list(api_version, kind) if api_version else []

    def compressed_of_kind(self, group: str, kind: str) -> Sequence[Object]:
        """As `compressed`, in the preferred version. Empty, without a request, if the kind is not served."""
        api_version = self._preferred_version(group, kind)
        return self.compressed(api_version, kind) if api_version else []

    def _preferred_version(self, group: str, kind: str) -> str | None:
        for served in self.client.discovery.preferred:
            if served.kind == kind and served.group == group:
                return served.api_version
        return None

    def cached(self, api_version: str, kind: str) -> Objects | None:
        """Returns the cached list of a kind, or None. Never sends a request or waits for one."""
        return self._lists.get((api_version, kind), {}).get("")

    def is_cached(self, api_version: str, kind: str) -> bool:
        """Whether `list` and `compressed` would send no request for a kind."""
        return (api_version, kind) in self._lists or (api_version, kind) in self._compressed

    @property
    def read_only(self) -> bool:
        """Whether a bundled check is observing an existing cluster. One list then serves all; other callers may
        poll."""
        return self.client.retries.enabled and self.client.guard.ceiling is Impact.OBSERVE

    def current(self, api_version: str, kind: str, namespace: str = "") -> Objects:
        """Like `list` in a read-only run. Otherwise, and for a user with only namespaced permissions, queries the
        server."""
        if self.read_only:
            try:
                return self.list(api_version, kind, namespace)
            except ApiError as error:
                if error.status != 403 or not namespace:
                    raise

        return self.client.resource(api_version, kind).list(namespace)

    def namespace(self, name: str) -> dict[str, Any]:
        """Returns a namespace, in a read-only run from the cached list if there is one. Raises `ApiError`."""
        listed = (self.cached("v1", "Namespace") if self.read_only else None) or ()
        cached = next((item for item in listed if item["metadata"]["name"] == name), None)
        return cached or self.client.resource("v1", "Namespace").get(name)

    def derived[T](self, key: Hashable, compute: Callable[[], T], *, large: bool = False) -> T:
        """Returns the result of ``compute``. A read-only run caches it under ``key``. Errors are not cached.
        A ``large`` result is only kept until `release`, so it should be computed from what is cached."""
        if not self.read_only:
            return compute()
        cache = self._large if large else self._derived
        value: T = cache[key] if key in cache else cache.setdefault(key, compute())
        return value

    def once[T](self, key: Hashable, read: Callable[[], T]) -> T:
        """Like `derived`, but cached in every run, as the lists are."""
        if key not in self._derived:
            self._derived[key] = read()
        value: T = self._derived[key]
        return value

    def release(self) -> None:
        """Drops the large results of `derived`."""
        self._large = {}

    def forget(self) -> None:
        """Clears the cache."""
        with self._lock:
            self._lists.clear()
            self._compressed.clear()
            self.summaries.clear()
            self._derived.clear()
            self.release()
            self.turn += 1


def compacted(objects: Iterable[Object], api_version: str = "", kind: str = "") -> Objects:
    """Collects objects page by page, and applies a `Compactor` to each page."""
    compact = Compactor(api_version, kind)
    remaining = iter(objects)
    result = []
    while page := list(islice(remaining, SMALL_PAGE)):
        compact(page)
        result += page
    return result


class Compactor:
    """Reduces the pages of one list. Equal parts of their objects become one: the pods of a workload hardly differ."""

    def __init__(self, api_version: str = "", kind: str = "") -> None:
        self._has_pods = (api_version, kind) == ("v1", "Pod")
        self._keep_fields = not self._has_pods and api_version != "apps/v1"
        self._parts: dict[str | bytes, Any] = {}
        self._repeated: dict[str | bytes, Any] = {}

    def __call__(self, page: Objects) -> None:
        if not self._keep_fields:
            for item in page:
                if self._has_pods and controller(item):
                    item["metadata"].pop("managedFields", None)
                for entry in item["metadata"].get("managedFields") or ():
                    entry.pop("fieldsV1", None)

        if len(page) >= 100:
            for item in page:
                self._share(item)

        # The other parts are unlikely to be on the next page.
        self._parts = self._repeated
        self._repeated = {}

    def _share(self, parent: Any) -> None:
        """Replaces each string, map and list below ``parent`` with an equal one that was seen
        before.
        """
        parts = self._parts
        for key, value in parent.items() if type(parent) is dict else enumerate(parent):
            is_text = type(value) is str
            if is_text or type(value) in {dict, list}:
                # Unlike ==, these bytes tell 1 from True.
                content = value if is_text else pickle.dumps(value)
                first = parts.setdefault(content, value)
                if first is not value:
                    parent[key] = self._repeated[content] = first
                elif not is_text:
                    self._share(value)
