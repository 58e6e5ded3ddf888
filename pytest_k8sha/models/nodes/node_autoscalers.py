"""Node autoscalers: the nodes that they can add for a pod, and the pods that keep them from removing a node."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from typing import TYPE_CHECKING, Any, ClassVar

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import annotations_of
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.models.workloads.remedies import for_any_kind

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory, Workload


@dataclass(frozen=True)
class Growth:
    """The topology domains that autoscalers can add for a pod. ``possibly``: they may be able to add more, but that
    cannot be determined. ``reason`` names the autoscaler, or says why it adds none."""

    domains: int = 0
    reason: str = ""
    possibly: bool = False


class NodeAutoscaler(ABC):
    """Says whether one kind of node autoscaler would add or remove nodes. It is instantiated for each inventory, even
    if the cluster does not run it.

    Declare the subclass with ``Lazy("NodeAutoscaler", ".node_autoscalers:NODE_AUTOSCALERS")``. ``Growth`` is in the
    module ``pytest_k8sha.models.nodes.node_autoscalers``::

        class PoolAutoscaler(NodeAutoscaler):
            name = "Pool Autoscaler"

            @property
            def groups(self):
                return self.autoscalers.objects("nodes.example.com", "Pool")

            def growth(self, pod, key, existing, needed):
                if not self.groups:
                    return Growth()
                return Growth(reason="a Pool may add nodes", possibly=True)

        NODE_AUTOSCALERS = [PoolAutoscaler]
    """

    name: ClassVar[str]
    priority: ClassVar[int] = 0
    """Autoscalers with a higher priority are asked for nodes first."""
    joining_taints: ClassVar[tuple[str, ...]] = ()
    removal_taints: ClassVar[tuple[str, ...]] = ()

    def __init__(self, inventory: Inventory, autoscalers: NodeAutoscalers) -> None:
        self.inventory = inventory
        self.autoscalers = autoscalers

    @property
    @abstractmethod
    def groups(self) -> list[Any]:
        """Its node groups or pools; empty if it is not installed."""

    @property
    def has_unknown_groups(self) -> bool:
        """Whether it is installed, but its `groups` cannot be read, as in a copy without ConfigMap values."""
        return False

    @property
    def spare_nodes(self) -> int | None:
        """How many nodes it may still add; None if that is unknown or not limited."""
        return None

    @abstractmethod
    def growth(self, pod: Object, key: str, existing: Collection[str], needed: int) -> Growth:
        """Like `NodeAutoscalers.growth`, for this autoscaler alone."""

    def workload_blockers(self, workload: Workload) -> Iterable[Finding]:
        """Reports the settings of a workload that keep this autoscaler from removing its nodes."""
        return self.pod_blockers(workload, self.inventory.pods_of(workload))

    def pod_blockers(self, _owner: object, _pods: list[Object], /) -> Iterable[Finding]:
        """Like `workload_blockers`, for some pods of any owner. A rehearsed drain calls this method."""
        return ()

    def group_blockers(self) -> Iterable[Finding]:
        """Reports the settings of its node groups that keep it from removing nodes."""
        return ()

    def failed_launches(self, _now: float, /) -> Iterable[Finding]:
        """Reports, with the code ``new-nodes-do-not-join``, that the nodes that it asks for do not arrive."""
        return ()

    def is_controller(self, _pod: Object, /) -> bool:
        """Whether a pod runs this autoscaler. Only needed together with `alone_replaces`."""
        return False

    def alone_replaces(self, _node: Object, /) -> bool:
        """Whether nothing else replaces the node if it is lost, as a node group of the cloud would."""
        return False

    @staticmethod
    def is_initializing(_node: Mapping[str, Any], /) -> bool:
        """Whether it created the node and has not yet seen it ready."""
        return False

    def annotated_pods(self, workload: Workload, key: str, value: str) -> list[Object]:
        """Returns the pods of a workload whose annotation ``key`` has this value."""
        return [
            pod for pod in self.inventory.pods_of(workload) if annotations_of(pod).get(key) == value
        ]


NODE_AUTOSCALERS: ExtensionPoint[type[NodeAutoscaler]] = ExtensionPoint(
    "NodeAutoscaler", type[NodeAutoscaler]
)


@cache
def by_priority() -> tuple[type[NodeAutoscaler], ...]:
    """Returns the supported autoscalers, highest priority first."""
    return tuple(sorted(NODE_AUTOSCALERS, key=lambda autoscaler: -autoscaler.priority))


class NodeAutoscalers:
    """All node autoscalers of a cluster. Each reads its objects on first use."""

    def __init__(self, inventory: Inventory) -> None:
        self._inventory = inventory
        self._forbidden: list[str] = []
        self.by_name = {
            autoscaler.name: autoscaler(inventory, self) for autoscaler in by_priority()
        }

    @property
    def forbidden(self) -> str:
        """Names the kinds that were needed so far and that the user may not list."""
        if not self._forbidden:
            return ""
        return f"listing {' and '.join(self._forbidden)} is forbidden"

    def growth(self, pod: Object, key: str, existing: Collection[str], needed: int) -> Growth:
        """How many of ``needed`` domains of ``key`` can be added to the ``existing`` ones that accept the pod."""
        if not (self._inventory.nodes or self._inventory.resting):
            return Growth()

        growths: list[Growth] = []
        for autoscaler in self.by_name.values():
            if growths and growths[-1].domains >= needed:
                return growths[-1]
            growths.append(autoscaler.growth(pod, key, existing, needed))

        reasons = "; ".join(filter(None, [*(growth.reason for growth in growths), self.forbidden]))
        possibly = any(growth.possibly for growth in growths) or bool(self.forbidden)
        return Growth(sum(growth.domains for growth in growths), reasons, possibly)

    def objects(self, group: str, kind: str) -> list[Object]:
        """Lists a kind. If that is forbidden, returns an empty list and adds the kind to `forbidden`."""
        try:
            return self._inventory.objects(group, kind)
        except ApiError as error:
            if error.status != 403:
                raise
            self._forbidden.append(f"{kind}s")
            return []


@for_any_kind
def disruption_blockers(inventory: Inventory) -> Iterator[Finding]:
    """Reports only the settings that stop an autoscaler's drain although the eviction API would allow it."""
    autoscalers = NodeAutoscalers(inventory).by_name.values()
    for workload in inventory.scalable:
        for autoscaler in autoscalers:
            yield from autoscaler.workload_blockers(workload)

    for autoscaler in autoscalers:
        yield from autoscaler.group_blockers()
