"""Attaches fixes to the failed results of a rule, and caches what several fixes need."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import cached_property, wraps
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import Object, value_at
from pytest_k8sha.core.kubernetes.quantity import parse
from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from pytest_k8sha.models.scheduler.topology import Topology
from pytest_k8sha.models.workloads.objects import subject
from pytest_k8sha.models.workloads.remedies import workload_of

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.fix import Fix
    from pytest_k8sha.models.workloads.model import Inventory, Workload


class Planner:
    """The inventory, and the facts about the cluster that decide whether a fix is safe."""

    def __init__(self, inventory: Inventory) -> None:
        self.inventory = inventory
        self.topology = Topology(inventory)
        self._zones: dict[frozenset[str], Counter[str]] = {}

    def nodes_by_zone(self, workload: Workload) -> Counter[str]:
        """The ready, schedulable nodes that accept the pods, by zone. ``""`` counts those without a zone."""
        accepting = self.topology.matching(self.topology.specs(workload)[0])
        if accepting not in self._zones:
            zones = self.inventory.domains_by_node(ZONE)
            names = (n["metadata"]["name"] for n in self.inventory.nodes)
            self._zones[accepting] = Counter(
                zones.get(name, "") for name in names if name in accepting
            )
        return self._zones[accepting]

    def quotas(self, namespace: str) -> list[Object] | None:
        """Returns the ResourceQuotas of a namespace; None if the user may not list them."""
        quotas = self.inventory.indexes.objects_by_name("", "ResourceQuota", namespace)
        return None if quotas is None else list(quotas.values())

    def may_create(self, namespace: str, *resources: str) -> bool:
        """Whether the quotas allow one more object that counts as each of ``resources``."""
        quotas = self.quotas(namespace)
        if quotas is None:
            return False

        for quota in quotas:
            # The status of a new quota is empty until its controller has counted.
            hard = value_at(quota, "status.hard") or value_at(quota, "spec.hard") or {}
            used = value_at(quota, "status.used") or {}
            for name in resources:
                if name not in hard:
                    continue
                # The API server refuses an object whose usage is not counted yet.
                if name not in used or parse(used[name]) + 1 > parse(hard[name]):
                    return False
        return True

    def workload(self, result: Finding) -> Workload | None:
        """The workload of a result, if users edit it directly. An operator would revert a patch, after a rollout."""
        workload = workload_of(self.inventory, result)
        return workload if workload and is_editable(workload) else None

    def object(self, result: Finding) -> Object:
        """The Service, budget or autoscaler of a result."""
        return self._objects[str(result.object or result.subject)]

    @cached_property
    def _objects(self) -> dict[str, Object]:
        inventory = self.inventory
        return {
            subject(obj): obj
            for obj in (*inventory.services, *inventory.budgets, *inventory.autoscalers)
        }


def is_editable(workload: Workload) -> bool:
    """Whether a workload is of a built-in kind, and no operator or other controller would revert a patch."""
    return workload.builtin and not (workload.operator or workload.controllers or workload.derived)


def per_workload[T](build: Callable[[Planner, Workload], T]) -> Callable[[Planner, Workload], T]:
    """Caches a result in the inventory, because several checks report the same cause."""

    @wraps(build)
    def cached(planner: Planner, workload: Workload) -> T:
        return planner.inventory.indexes.result(build, planner, workload)

    return cached


def with_fixes(
    inventory: Inventory,
    results: Iterable[Finding],
    build: Callable[[Planner, Finding], Fix | None],
) -> Iterator[Finding]:
    """Yields the results, each failed one with the fix that ``build`` returns for it."""
    # A patch could conflict with a workload, a budget or an autoscaler that was not read.
    if inventory.unread.refusals:
        yield from results
        return

    planner = Planner(inventory)
    for result in results:
        try:
            fix = build(planner, result) if result.is_failed else None
        except ApiError:
            # The finding stands without the objects that would show that its fix is safe.
            fix = None
        yield replace(result, fix=fix) if fix else result


def replacing(old: Object | None, new: Object) -> Object:
    """Returns the part of a merge patch that turns one mapping into another, with null for each key to remove."""
    old = old or {}
    nested = {
        key: replacing(old.get(key), value) for key, value in new.items() if isinstance(value, dict)
    }
    return dict.fromkeys(old) | new | nested
