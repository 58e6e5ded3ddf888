"""Reads the quotas and LimitRanges of a namespace."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from fractions import Fraction
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.quantity import strictest
from pytest_k8sha.core.kubernetes.quota_scopes import (
    ORDINARY,
    PodTraits,
    Scope,
    scopes_of,
    uncounted,
)

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
SMALL = {"cpu": Fraction(1, 100), "memory": Fraction(16 * 2**20)}
"""The request of a container whose size does not matter: 10m and 16Mi, or the minimum of the LimitRange."""


ALIASES = {"cpu": "requests.cpu", "memory": "requests.memory"}
"""A quota may omit the ``requests.`` prefix."""


@dataclass(frozen=True)
class Quota:
    """The current state of a ResourceQuota. ``classes`` are the PriorityClasses in its scope."""

    name: str
    hard: dict[str, Fraction]
    used: dict[str, Fraction]
    scoped: bool
    classes: frozenset[str] = frozenset()
    scopes: tuple[Scope, ...] = ()

    @property
    def counts_ordinary_pods(self) -> bool:
        """Whether it counts a pod that has resource requests, but no deadline or priority class."""
        return all(scope.matches(ORDINARY) for scope in self.scopes)

    def left(self, resource: str) -> Fraction:
        """Returns how much of a resource is still unused."""
        return self.hard[resource] - self.used.get(resource, Fraction(0))


def quotas(cluster: ConnectedCluster, namespace: str) -> list[Quota]:
    """The quotas of a namespace. Those whose status was not computed yet count as unused."""
    return [quota_of(item) for item in cluster.snapshot.current("v1", "ResourceQuota", namespace)]


def quota_of(item: Mapping[str, Any]) -> Quota:
    """Converts a ResourceQuota object."""
    spec = item.get("spec") or {}
    hard = _amounts(spec.get("hard"))
    used = _amounts((item.get("status") or {}).get("used"))

    scopes = scopes_of(spec)
    classes: set[str] = set()
    for scope in scopes:
        if scope.name == "PriorityClass" and scope.operator == "In":
            classes |= scope.values

    return Quota(name_of(item), hard, used, bool(scopes), frozenset(classes), scopes)


def _amounts(quantities: Mapping[str, str] | None) -> dict[str, Fraction]:
    """A quota may have both names of a resource."""
    return strictest((ALIASES.get(name, name), text) for name, text in (quantities or {}).items())


def left(quotas: Iterable[Quota], *resources: str) -> Fraction | None:
    """Returns the smallest remaining quota of these resources for an ordinary pod; None if no quota limits them."""
    counting = [quota for quota in quotas if quota.counts_ordinary_pods]
    return min(
        (q.left(resource) for q in counting for resource in resources if resource in q.hard),
        default=None,
    )


def unbounded(quotas: Iterable[Quota], resource: str) -> list[PodTraits]:
    """Returns the pods that none of these quotas counts, although all name the resource. BestEffort pods request
    neither CPU nor memory. A quota with pod scopes counts no claims."""
    if resource == "persistentvolumeclaims":
        quotas = [quota for quota in quotas if not quota.scopes]
    return uncounted([quota.scopes for quota in quotas], best_effort=resource == "pods")


@dataclass
class Bounds:
    """The strictest bounds of all LimitRanges of a namespace for one type, by resource.

    ``least``, ``most``, ``ratio`` and ``default`` stand for the fields min, max, maxLimitRequestRatio and default.
    """

    least: dict[str, Fraction] = field(default_factory=dict)
    most: dict[str, Fraction] = field(default_factory=dict)
    ratio: dict[str, Fraction] = field(default_factory=dict)
    default: dict[str, Fraction] = field(default_factory=dict)

    def small(self, resource: str) -> Fraction:
        """Returns the `SMALL` size of a resource, moved into the allowed range."""
        least = max(SMALL[resource], self.least.get(resource, Fraction(0)))
        return min(least, self.most.get(resource, least))


def bounds(cluster: ConnectedCluster, namespace: str, kind: str = "Container") -> Bounds:
    """Reads the limit ranges of a namespace; ``kind`` is Container, Pod or PersistentVolumeClaim."""
    items = []
    for limit_range in cluster.snapshot.current("v1", "LimitRange", namespace):
        limits = limit_range["spec"].get("limits") or []
        items += [item for item in limits if item.get("type") == kind]

    def values(key: str) -> list[tuple[str, str]]:
        return [pair for item in items for pair in (item.get(key) or {}).items()]

    return Bounds(
        least=strictest(values("min"), max),
        most=strictest(values("max")),
        ratio=strictest(values("maxLimitRequestRatio")),
        default=strictest(values("default")),
    )
