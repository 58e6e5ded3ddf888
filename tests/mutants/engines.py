"""Federation engines that do not do what they say. Loaded by ``pytest -p``; what they do, they do on real clusters."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from pytest_k8sha.experiments.federation.engines import (
    ClusterOverride,
    EachMember,
    customize_for_cluster,
    put,
)


class _Neglects(EachMember):
    """As `Each`, but for the last cluster, of which it says that all is well."""

    def __init__(self, clusters: Any) -> None:
        super().__init__(clusters)
        self.last = list(clusters)[-1]
        self.neglected = clusters[self.last]
        self.orders = 0

    def apply(self, objects: Sequence[dict[str, Any]], own: Sequence[ClusterOverride] = ()) -> None:
        self.orders += 1
        super().apply(objects, own)


class LeavesOut(_Neglects):
    """Brings nothing to the last cluster."""

    name = "leaves-out"

    def __init__(self, clusters: Any) -> None:
        super().__init__(clusters)
        del self.clusters[self.last]

    def members(self) -> Sequence[str]:
        return [*self.clusters, self.last]


class Late(_Neglects):
    """Brings every order but the first one to the last cluster when it is too late: once nobody looks for it there any
    more, and the engine is asked what it says."""

    name = "late"

    def __init__(self, clusters: Any) -> None:
        super().__init__(clusters)
        self.held: list[dict[str, Any]] = []

    def apply(self, objects: Sequence[dict[str, Any]], own: Sequence[ClusterOverride] = ()) -> None:
        late = self.clusters.pop(self.last, None) if self.orders else None
        super().apply(objects, own)
        if late is not None:
            self.clusters[self.last] = late
            self.held = [customize_for_cluster(one, self.last, own) for one in objects]

    def status(self) -> Mapping[str, str]:
        put(self.neglected, self.held)
        self.held = []
        return super().status()


class Careless(_Neglects):
    """In the last cluster it forgets what is that one's own, and what is to be removed; another controller there puts
    back what the first order said, once the second has arrived."""

    name = "careless"

    def __init__(self, clusters: Any) -> None:
        super().__init__(clusters)
        self.notes: list[dict[str, Any]] = []

    def apply(self, objects: Sequence[dict[str, Any]], own: Sequence[ClusterOverride] = ()) -> None:
        super().apply(objects, [one for one in own if one.cluster != self.last])
        self.notes.append(next(one for one in objects if one["kind"] == "ConfigMap"))

    def status(self) -> Mapping[str, str]:
        """Asked when an order has arrived, or was waited for long enough."""
        if len(self.notes) == 2:
            before, now = self.notes
            self.notes = []
            maps = self.neglected.resource("v1", "ConfigMap")
            maps.patch(
                now["metadata"]["name"], {"data": before["data"]}, now["metadata"]["namespace"]
            )
        return super().status()

    def remove(self, objects: Sequence[dict[str, Any]]) -> None:
        del self.clusters[self.last]
        super().remove(objects)
        self.clusters[self.last] = self.neglected


def pytest_k8sha_federation_engines() -> list[Any]:
    return [LeavesOut, Late, Careless]
