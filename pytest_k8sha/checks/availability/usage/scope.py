"""The objects whose usage is checked. Unlike the inventory, they include those of the system namespaces."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass
from functools import cached_property, lru_cache
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.node_pools.generations import POOL_LABELS, pool_name
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes import quantity
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, name_of
from pytest_k8sha.core.kubernetes.owners import owner_of, workload_reference
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.nodes.node_autoscalers import NodeAutoscaler, NodeAutoscalers
from pytest_k8sha.models.workloads.model import Inventory
from pytest_k8sha.models.workloads.namespaces import has_own_name, is_managed
from pytest_k8sha.models.workloads.unmanaged_pods import runs_to_completion

if TYPE_CHECKING:
    from pytest_k8sha.clusters.usage.model import Usage
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.network.address_ranges import Reader

NAME_PROMETHEUS = "add prometheus=URL to the keys of the cluster"


@dataclass
class Scope:
    """``read`` lists an API group and kind in a namespace, or with ``""`` in all. It raises `RequestError`."""

    cluster: ObjectRef
    usage: Usage
    read: Callable[[str, str, str], list[Object]]
    read_named: Reader
    """Finds a ConfigMap without listing all of them."""
    namespaces: Collection[str] = ()

    def selected(self, group: str, kind: str) -> list[Object]:
        """Lists the chosen namespaces, or all whose objects a user can change."""
        if self.namespaces:
            return [obj for name in self.namespaces for obj in self.read(group, kind, name)]

        objects = self.read(group, kind, "")
        names = {obj["metadata"]["namespace"] for obj in objects}
        excluded = {name for name in names if is_managed(name) or has_own_name(name)}
        return [obj for obj in objects if obj["metadata"]["namespace"] not in excluded]

    def optional(self, group: str, kind: str) -> list[Object]:
        """Lists a kind that only refines a result. Empty if that is forbidden."""
        with ApiError.suppress(403):
            return self.read(group, kind, "")
        return []

    @cached_property
    def workloads(self) -> dict[ObjectRef, list[Object]]:
        """The running pods by their owner. A pod without one stands for itself. Batch jobs are left out."""
        by_owner: dict[str, list[Object]] = {}
        for pod in self.selected("", "Pod"):
            is_running = (pod.get("status") or {}).get("phase") == "Running"
            if not is_running or is_being_deleted(pod) or runs_to_completion(pod):
                continue
            owner = _owner(pod) or {"kind": "Pod", "name": name_of(pod)}
            key = f"{pod['metadata']['namespace']}/{owner['kind']}/{owner['name']}"
            by_owner.setdefault(key, []).append(pod)

        workloads: dict[ObjectRef, list[Object]] = {}
        for pods in by_owner.values():
            workloads.setdefault(self._workload_of(pods[0]), []).extend(pods)
        return workloads

    @cached_property
    def nodes(self) -> list[Object]:
        return self.read("", "Node", "")

    @cached_property
    def pools(self) -> dict[ObjectRef, list[Object]]:
        """The nodes by pool, whose name outlasts them. A node without a pool stands for itself."""
        return grouped((_pool_of(node), node) for node in self.nodes)

    @cached_property
    def autoscalers(self) -> list[NodeAutoscaler]:
        """The node autoscalers that are installed."""
        supported = NodeAutoscalers(Inventory(objects=self.optional)).by_name.values()
        return [scaler for scaler in supported if scaler.groups or scaler.has_unknown_groups]

    def pods_on(self, node: Object) -> list[Object]:
        return self._pods_by_node.get(name_of(node), [])

    @cached_property
    def _pods_by_node(self) -> dict[str, list[Object]]:
        pods = (pod for pod in self.read("", "Pod", "") if not is_terminated(pod))
        return grouped((pod["spec"].get("nodeName", ""), pod) for pod in pods)

    @cached_property
    def _replica_sets(self) -> dict[str, Object]:
        return {obj["metadata"].get("uid"): obj for obj in self.selected("apps", "ReplicaSet")}

    def _workload_of(self, pod: Object) -> ObjectRef:
        if not _owner(pod):
            return ObjectRef.of(pod)

        owner = workload_reference(pod, self._replica_sets, any_owner=True)
        namespace = pod["metadata"]["namespace"]
        return ObjectRef(owner["kind"], owner["name"], namespace, owner["apiVersion"])


def _owner(pod: Object) -> Object:
    """Returns the direct owner of a pod. The static pods of a node are not replicas of each other."""
    owner = owner_of(pod)
    return {} if owner.get("kind") == "Node" else dict(owner)


def _pool_of(node: Object) -> ObjectRef:
    pool = pool_name(node, POOL_LABELS)
    return ObjectRef.for_name(f"node pool {pool}") if pool else ObjectRef.of(node)


def resource(parent: Object | None, field: str, name: str) -> float:
    """Returns a quantity, such as ``limits.cpu`` of a container's resources; 0 if it is not set."""
    amounts = (parent or {}).get(field) or {}
    return _number(amounts.get(name, "0"))


@lru_cache(maxsize=1024)
def _number(text: str) -> float:
    return float(quantity.parse(text))
