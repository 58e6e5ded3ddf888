"""The resource filters: whether a node has room for the requests and the volumes of a pod.

All amounts are integers, in thousandths of their unit. A pod slot and a volume slot of a CSI driver are treated as
resources too. What is free depends on the priority of the pod that asks, because it can preempt pods with a lower one.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from functools import cache, cached_property
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.kubernetes import pod_resources
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, value_at
from pytest_k8sha.core.kubernetes.owners import stays_on_node
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.models.scheduler.topology import PLACES

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.restarts.lookup import Lookup
    from pytest_k8sha.models.scheduler.node_filters import NodeNames
    from pytest_k8sha.models.workloads.model import Inventory

_ONE = 1000
_UNLIMITED = 10**12
_VOLUME_SLOT = "a volume slot of CSI driver {}"
"""The name of a resource, as a finding shows it."""


class Room(NamedTuple):
    """Where a pod fits."""

    nodes: set[str]
    crowded: dict[str, str]
    """Under ``node`` and ``zone``, a domain whose other pods could use up that room first if the domain is lost."""


class _ScheduledPod(NamedTuple):
    node: str
    priority: int
    can_move: bool
    requests: Counter[str]


class NodeResources:
    """The free resources of the nodes. Raises `Inconclusive` if the user may not list a kind that it needs."""

    def __init__(self, inventory: Inventory, lookup: Lookup) -> None:
        self._inventory = inventory
        self._lookup = lookup
        # A cluster has few priorities, and many pods have the same candidates and requests.
        self.free = cache(self._compute_free)
        self._largest_free = cache(self._compute_largest_free)
        self._displaced = cache(self._compute_displaced)
        self._room = cache(self._compute_room)

    def preemption_priority(self, spec: Object) -> float:
        """Returns the priority below which a pod can preempt other pods."""
        settings = spec
        class_name = spec.get("priorityClassName")
        if class_name and "priority" not in spec:  # a template, which admission has not completed
            settings = self._lookup.find("PriorityClass", class_name) or {}

        if settings.get("preemptionPolicy") == "Never":
            return float("-inf")
        return float(settings.get("priority") or settings.get("value") or 0)

    def requests(self, spec: Object, namespace: str) -> dict[str, int]:
        """Returns what a pod takes from its node."""
        slots: Counter[str] = Counter()
        for claim in claim_names(spec):
            if not self._volume_limits:
                break  # so the volumes need not be listed

            volume = self._lookup.volume_of(claim, namespace)
            slot = _VOLUME_SLOT.format(value_at(volume, "spec.csi.driver"))
            if slot in self._volume_limits:
                slots[slot] += _ONE

        return thousandths(pod_resources.requests(spec)) | {"pods": _ONE} | dict(slots)

    def room(self, nodes: NodeNames, priority: float, requests: dict[str, int]) -> Room:
        """Returns those of the nodes on which a pod fits. Do not change the result."""
        return self._room(nodes, priority, tuple(requests.items()))

    def scarce(self, nodes: NodeNames, priority: float, requests: dict[str, int]) -> set[str]:
        """Returns the resources of which at least one of the nodes has too little for a pod."""
        free = self.free(priority)
        scarce = set()
        for resource, amount in requests.items():
            if any(free[node][resource] < amount for node in nodes):
                scarce.add(resource)
        return scarce

    def _compute_room(
        self, nodes: NodeNames, priority: float, requests: tuple[tuple[str, int], ...]
    ) -> Room:
        free = self.free(priority)
        fitting = set()
        for node in nodes:
            if all(free[node][resource] >= amount for resource, amount in requests):
                fitting.add(node)

        crowded = {}
        for key, place in PLACES.items():
            for resource, amount in requests:
                domain = self._crowded_domain(key, nodes, fitting, priority, resource, amount)
                if domain:
                    crowded[place] = domain
        return Room(fitting, crowded)

    def _crowded_domain(
        self,
        key: str,
        nodes: NodeNames,
        fitting: set[str],
        priority: float,
        resource: str,
        amount: int,
    ) -> str:
        """Returns the first domain whose other pods could take the room for a pod on all nodes outside it."""
        free = self.free(priority)
        domains = self._inventory.domains_by_node(key)
        displaced = self._displaced(key, priority)

        # What other pods must take from the nodes of each domain before the pod fits on none of them.
        spare = dict.fromkeys(sorted(domains[node] for node in nodes & domains.keys()), 0)
        for node in fitting & domains.keys():
            spare[domains[node]] += free[node][resource] - amount + 1
        if len(spare) < 2:
            return ""

        total = sum(spare.values())
        for domain, own_spare in spare.items():
            if displaced[domain][resource] - amount >= total - own_spare:
                return domain
        return ""

    def _compute_free(self, priority: float) -> dict[str, Counter[str]]:
        """Returns what each node has left for a pod that preempts all pods below ``priority``."""
        free = {}
        for name, node in self._inventory.node_filters.nodes.items():
            allocatable = pod_resources.amounts(value_at(node, "status.allocatable"))
            slots = {
                slot: limits.get(name, _UNLIMITED) for slot, limits in self._volume_limits.items()
            }
            free[name] = Counter(thousandths(allocatable)) + Counter(slots)

        for pod in self._scheduled_pods:
            if pod.priority >= priority:
                free[pod.node].subtract(pod.requests)
        return free

    def _compute_largest_free(self, priority: float) -> Counter[str]:
        """Returns, for each resource, the most that any node has left."""
        largest, *others = self.free(priority).values()
        for free in others:
            largest = largest | free
        return largest

    def _compute_displaced(self, key: str, priority: float) -> dict[str, Counter[str]]:
        """Returns, for each domain, the requests of the pods that compete with a pod of ``priority`` after its loss."""
        domains = self._inventory.domains_by_node(key)
        displaced: defaultdict[str, Counter[str]] = defaultdict(Counter)
        for pod in self._scheduled_pods:
            if not pod.can_move or pod.priority < priority:
                continue

            # A pod that fits nowhere takes no room from others.
            largest = self._largest_free(pod.priority)
            if all(largest[resource] >= amount for resource, amount in pod.requests.items()):
                displaced[domains.get(pod.node, "")].update(pod.requests)
        return displaced

    @cached_property
    def _scheduled_pods(self) -> list[_ScheduledPod]:
        """The pods of all namespaces, also of those that are not checked."""
        nodes = self._inventory.node_filters.nodes
        scheduled = []
        for pod in self._inventory.objects("", "Pod"):
            spec = pod["spec"]
            if spec.get("nodeName") not in nodes or is_terminated(pod) or is_being_deleted(pod):
                continue

            can_move = not stays_on_node(pod)
            requests = Counter(self.requests(spec, pod["metadata"]["namespace"]))
            scheduled.append(
                _ScheduledPod(spec["nodeName"], spec.get("priority", 0), can_move, requests)
            )
        return scheduled

    @cached_property
    def _volume_limits(self) -> dict[str, dict[str, int]]:
        """For each CSI driver that limits its volumes, the limit by node."""
        limits: defaultdict[str, dict[str, int]] = defaultdict(dict)
        for name, node in self._lookup.by_name("CSINode").items():
            for driver in value_at(node, "spec.drivers") or ():
                count = value_at(driver, "allocatable.count")
                if count is not None:
                    limits[_VOLUME_SLOT.format(driver["name"])][name] = _ONE * count
        return limits


def thousandths(amounts: pod_resources.Amounts) -> dict[str, int]:
    return {
        name: value.numerator * _ONE // value.denominator
        for name, value in amounts.items()
        if value
    }
