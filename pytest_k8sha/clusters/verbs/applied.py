"""Tracks what tests have applied, so that checks, traffic, faults and port-forwards start only when it runs."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object


class AppliedObjects:
    """The objects of one cluster that were applied and have not been waited for. Each is waited for only once, so
    whatever a test does to it later delays nothing."""

    def __init__(self) -> None:
        self._by_uid: dict[str, Object] = {}
        self._peeked: set[str] = set()

    def add(self, obj: Object) -> None:
        metadata = {key: obj["metadata"].get(key, "") for key in ("name", "namespace", "uid")}
        self._peeked.discard(metadata["uid"])
        self._by_uid[metadata["uid"]] = {
            "apiVersion": obj["apiVersion"],
            "kind": obj["kind"],
            "metadata": metadata,
        }

    def discard(self, obj: Object) -> None:
        self._by_uid.pop(obj["metadata"].get("uid", ""), None)

    def take(self, namespaces: Collection[str]) -> list[Object]:
        """Returns references to those in the namespaces, and forgets them."""
        objects = self._in(namespaces)
        for obj in objects:
            self.discard(obj)
        return objects

    def peek(self, namespaces: Collection[str]) -> list[Object]:
        """Returns those in the namespaces that no earlier `peek` has returned, and leaves them for `take`."""
        objects = [
            obj for obj in self._in(namespaces) if obj["metadata"]["uid"] not in self._peeked
        ]
        self._peeked.update(obj["metadata"]["uid"] for obj in objects)
        return objects

    def _in(self, namespaces: Collection[str]) -> list[Object]:
        objects = list(self._by_uid.values())  # a copy, because another thread may apply more
        return [obj for obj in objects if obj["metadata"]["namespace"] in namespaces]
