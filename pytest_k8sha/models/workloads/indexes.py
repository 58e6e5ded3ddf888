"""Lookup tables over an inventory, which keep the cost of each rule linear in the number of workloads."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import cache, cached_property
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.autoscalers import min_replicas, scale_target
from pytest_k8sha.core.kubernetes.label_index import LabelIndex, SelectorIndex
from pytest_k8sha.core.kubernetes.objects import Object, is_being_deleted, labels_of, value_at
from pytest_k8sha.core.kubernetes.owners import workload_reference
from pytest_k8sha.models.workloads.unread_kinds import AUTOSCALER, WORKLOADS, UnreadKinds

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.workload import Workload


@dataclass
class Contents:
    """The objects of an inventory. ``nodes`` are the schedulable and ready nodes, ``resting`` the other nodes, on which
    pods may still run; ``limits`` are the LimitRanges."""

    workloads: list[Workload] = field(default_factory=list)
    services: list[Object] = field(default_factory=list)
    budgets: list[Object] = field(default_factory=list)
    autoscalers: list[Object] = field(default_factory=list)
    limits: list[Object] = field(default_factory=list)
    replica_sets: list[Object] = field(default_factory=list)
    pods: list[Object] = field(default_factory=list)
    nodes: list[Object] = field(default_factory=list)
    resting: list[Object] = field(default_factory=list)
    ingresses: list[Object] = field(default_factory=list)
    objects: Callable[[str, str], list[Object]] = field(
        default=lambda _group, _kind: [], repr=False, compare=False
    )
    """Lists the objects of any other kind in all namespaces, by API group and kind; the core group is ``""``. The list
    is empty for a kind that is not served. Raises `ApiError` if the user may not list the kind."""
    replica_groups: list[Workload] = field(default_factory=list)
    """Workloads that stand for several of ``workloads`` in `scalable`: an operator runs one Deployment or StatefulSet
    for each replica, or for each zone."""
    unread: UnreadKinds = field(default_factory=UnreadKinds, repr=False, compare=False)
    """The kinds that are missing because the user may not list them. Only `partial_inventory` leaves any out."""

    @property
    def readable_workloads(self) -> list[Workload]:
        """The same as ``workloads``, for a use that stays correct if a kind is unread."""
        return self.workloads[:]


class Indexes:
    """The lookup tables for one state of an inventory, each built on first use. A missing key gives an empty group."""

    def __init__(self, inventory: Contents) -> None:
        self._inventory = inventory
        self.service_selectors = cache(self._index_services)
        self.budget_selectors = cache(self._index_budgets)
        self.template_labels = cache(self._index_templates)
        self.pod_labels = cache(self._index_pods)
        self.domains: dict[str, dict[str, str]] = {}
        """The topology value of each node, by the label's key; filled by `Inventory.domains_by_node`."""
        self._others: dict[tuple[str, str], defaultdict[str, dict[str, Object]] | None] = {}
        self.results: defaultdict[object, dict[int, Any]] = defaultdict(dict)
        """What `result` has cached, by method and by the id of the workload."""
        # The references keep their ids from being reused.
        self._cached_workloads: dict[int, Workload] = {}

    def result[T](
        self, method: Callable[[Any, Workload], T], owner: object, workload: Workload
    ) -> T:
        """Returns the result of a method for a workload, and caches it."""
        results = self.results[method]
        key = id(workload)
        if key not in results:
            results[key] = method(owner, workload)
            self._cached_workloads[key] = workload

        result: T = results[key]
        return result

    @cached_property
    def workloads(self) -> defaultdict[str, list[Workload]]:
        """The workloads by namespace."""
        self._inventory.unread.need_as_context(*WORKLOADS)
        return defaultdict(
            list, grouped((workload.namespace, workload) for workload in self._inventory.workloads)
        )

    @cached_property
    def by_name(self) -> dict[str, Workload]:
        """The workloads and the replica groups by ``Kind namespace/name``."""
        return {
            str(workload): workload
            for workload in (*self._inventory.replica_groups, *self._inventory.readable_workloads)
        }

    @cached_property
    def by_ref_id(self) -> dict[int, Workload]:
        """The workloads and the replica groups by the id of their ``ref``, which distinguishes those of one object."""
        workloads = (*self._inventory.replica_groups, *self._inventory.readable_workloads)
        return {id(workload.ref): workload for workload in workloads}

    @cached_property
    def template_users(self) -> dict[str, Workload]:
        """The workloads with a ``workloadRef``, by the name of its target."""
        return {
            w.template_source: w for w in self._inventory.readable_workloads if w.template_source
        }

    @cached_property
    def services(self) -> defaultdict[str, list[Object]]:
        return _by_namespace(self._inventory.services)

    @cached_property
    def budgets(self) -> defaultdict[str, list[Object]]:
        return _by_namespace(self._inventory.budgets)

    @cached_property
    def pods(self) -> defaultdict[str, list[Object]]:
        return _by_namespace(self._inventory.pods)

    @cached_property
    def limits(self) -> defaultdict[str, list[Object]]:
        return _by_namespace(self._inventory.limits)

    def _index_services(self, namespace: str) -> SelectorIndex[Object]:
        """Returns an index that finds the Services of a namespace that select given labels."""
        selectors = ((value_at(s, "spec.selector"), s) for s in self.services[namespace])
        # A Service without a selector selects no pods, whereas an empty matchLabels selects all.
        return SelectorIndex(({"matchLabels": labels}, s) for labels, s in selectors if labels)

    def _index_budgets(self, namespace: str) -> SelectorIndex[Object]:
        """Returns an index that finds the PodDisruptionBudgets of a namespace that select given labels."""
        return SelectorIndex((value_at(b, "spec.selector"), b) for b in self.budgets[namespace])

    def _index_templates(self, namespace: str) -> LabelIndex[Workload]:
        """Returns an index that finds the workloads of a namespace whose pod template a selector matches."""
        return LabelIndex((workload.labels, workload) for workload in self.workloads[namespace])

    def _index_pods(self, namespace: str) -> LabelIndex[Object]:
        """Returns an index that finds the pods of a namespace that a selector matches."""
        return LabelIndex((labels_of(pod), pod) for pod in self.pods[namespace])

    def objects_by_name(self, group: str, kind: str, namespace: str) -> dict[str, Object] | None:
        """The objects of any other kind in a namespace, by name. None if the user may not list the kind."""
        if (group, kind) not in self._others:
            try:
                by_namespace = _by_namespace(self._inventory.objects(group, kind))
            except ApiError as error:
                if error.status != 403:
                    raise
                self._others[group, kind] = None
            else:
                indexes = {
                    name: {o["metadata"]["name"]: o for o in objects}
                    for name, objects in by_namespace.items()
                }
                self._others[group, kind] = defaultdict(dict, indexes)

        groups = self._others[group, kind]
        if groups is None:
            return None
        return groups[namespace]

    @cached_property
    def controlled_pods(self) -> defaultdict[Any, list[Object]]:
        """The pods that are not being deleted, by the uid of their owner.

        The pods of a ReplicaSet that has a controller, such as a Deployment, are under that
        controller's uid.
        """
        replica_sets = {obj["metadata"].get("uid"): obj for obj in self._inventory.replica_sets}
        groups: defaultdict[Any, list[Object]] = defaultdict(list)
        for pod in self._inventory.pods:
            if not is_being_deleted(pod):
                uid = workload_reference(pod, replica_sets).get("uid")
                groups[uid].append(pod)
        return groups

    @cached_property
    def autoscalers(self) -> dict[tuple[str, str, str], Object]:
        """The autoscaler of each target, by kind, namespace and name of the target.

        Of several, it is the one with the lowest minimum, because each can scale the target down to its own.
        """
        unread = self._inventory.unread
        if AUTOSCALER in unread.refusals:
            # The current replicas then stand for the minimum, which may be lower.
            unread.need_as_context(AUTOSCALER)
            return {}

        def minimum_and_name(scaler: Object) -> tuple[int, str]:
            return min_replicas(scaler), scaler["metadata"].get("name", "")

        scalers: dict[tuple[str, str, str], Object] = {}
        for scaler in sorted(self._inventory.autoscalers, key=minimum_and_name):
            target = scale_target(scaler)
            scalers.setdefault((target.kind, target.namespace, target.name), scaler)
        return scalers

    @cached_property
    def _groups(self) -> dict[str, Workload]:
        return {uid: group for group in self._inventory.replica_groups for uid in group.controllers}

    def replica_group(self, workload: Workload) -> Workload | None:
        """The replica group that a workload is a member of."""
        return self._groups.get(next(iter(workload.controllers), workload.uid))

    def autoscaler_of(self, workload: Workload) -> Object | None:
        return self.autoscalers.get((workload.kind, workload.namespace, workload.name))


def _by_namespace(objects: Iterable[Object]) -> defaultdict[str, list[Object]]:
    return defaultdict(
        list, grouped((obj["metadata"].get("namespace", ""), obj) for obj in objects)
    )
