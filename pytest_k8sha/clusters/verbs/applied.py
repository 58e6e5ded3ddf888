"""Tracks what tests have applied, so that checks, traffic and faults start only when it runs."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.resources import Object


class AppliedObjects:
    """The objects of one cluster that were applied and have not been waited for. Each is waited for only once, so
    whatever a test does to it later delays nothing."""

    def __init__(self) -> None:
        self._by_uid: dict[str, Object] = {}

    def add(self, obj: Object) -> None:
        metadata = {key: obj["metadata"].get(key, "") for key in ("name", "namespace", "uid")}
        self._by_uid[metadata["uid"]] = {
            "apiVersion": obj["apiVersion"],
            "kind": obj["kind"],
            "metadata": metadata,
        }

    def discard(self, obj: Object) -> None:
        self._by_uid.pop(obj["metadata"].get("uid", ""), None)

    def take(self, namespaces: Collection[str]) -> list[Object]:
        """Returns references to those in the namespaces, and forgets them."""
        objects = [
            obj for obj in list(self._by_uid.values()) if obj["metadata"]["namespace"] in namespaces
        ]
        for obj in objects:
            self.discard(obj)
        return objects
