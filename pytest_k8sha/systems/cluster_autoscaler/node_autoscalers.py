"""Cluster Autoscaler: the nodes that it can add, and the annotation that blocks a scale-down."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from pytest_k8sha.core.kubernetes import node_affinity, taints
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.extension import Finding, NodeAutoscaler, Object, annotations_of
from pytest_k8sha.models.nodes import node_roles
from pytest_k8sha.models.nodes.node_autoscalers import Growth

STATUS = "cluster-autoscaler-status"
TO_BE_DELETED = "ToBeDeletedByClusterAutoscaler"
SAFE_TO_EVICT = "cluster-autoscaler.kubernetes.io/safe-to-evict"

_SIZES = re.compile(r"cloudProviderTarget[=:] ?(\d+)\W+minSize[=:] ?\d+\W+maxSize[=:] ?(\d+)")
"""Matches both formats of the status: text up to version 1.29, and YAML since."""
_LONG_UNREGISTERED = re.compile(r"longUnregistered[=:] ?(\d+)")


@dataclass(frozen=True)
class NodeGroup:
    """A node group, as the status ConfigMap reports it.

    The status does not say which labels and taints the nodes of a group have.
    """

    size: int
    max_size: int

    @property
    def room(self) -> int:
        return self.max_size - self.size

    @property
    def can_grow(self) -> bool:
        return self.room > 0


def node_groups(config_maps: Iterable[Mapping[str, Any]]) -> list[NodeGroup]:
    """Returns the node groups from the status ConfigMap; empty if no Cluster Autoscaler reports its status."""
    groups = []
    for config_map in config_maps:
        if config_map["metadata"]["name"] == STATUS:
            status = (config_map.get("data") or {}).get("status") or ""
            for size, max_size in _SIZES.findall(status):
                groups.append(NodeGroup(int(size), int(max_size)))
    return groups


class ClusterAutoscaler(NodeAutoscaler):
    name = "Cluster Autoscaler"
    removal_taints = (TO_BE_DELETED,)

    @cached_property
    def groups(self) -> list[NodeGroup]:
        return node_groups(self.autoscalers.objects("", "ConfigMap"))

    @property
    def has_unknown_groups(self) -> bool:
        config_maps = self.autoscalers.objects("", "ConfigMap")
        return not self.groups and any(obj["metadata"]["name"] == STATUS for obj in config_maps)

    @property
    def spare_nodes(self) -> int | None:
        if not self.groups:
            return None
        return sum(group.room for group in self.groups if group.can_grow)

    def growth(self, pod: Object, key: str, existing: Collection[str], needed: int) -> Growth:  # noqa: ARG002
        """Returns whether the node groups can add ``needed`` domains of the topology ``key`` for a pod.

        The labels and taints of a group are unknown. So growth is certain only for new hosts, and
        only if the pod fits the existing nodes of a group that has room.
        """
        groups = [group for group in self.groups if group.can_grow]
        if not groups:
            reason = "the node groups of Cluster Autoscaler are at their maxSize"
            return Growth(reason=reason if self.groups else "")

        if key != HOSTNAME:
            # Non-empty groups are assumed to cover their topology domains already.
            groups = [group for group in groups if not group.size]
        if node_affinity.only_value(pod, {key, HOSTNAME, node_affinity.NODE_NAME}) or not groups:
            return Growth()

        if key == HOSTNAME and self._surely_adds(pod, needed):
            return Growth(needed, "Cluster Autoscaler can add a node")
        if sum(group.room for group in groups) < needed:
            reason = "the node groups of Cluster Autoscaler are too close to their maxSize"
            return Growth(reason=reason)

        reason = "Cluster Autoscaler has a node group below its maxSize, whose labels and taints are unknown"
        return Growth(reason=reason, possibly=True)

    def _surely_adds(self, pod: Object, needed: int) -> bool:
        """Whether groups with nodes that accept the pod have room for ``needed`` more."""
        rooms = [group.room for group in self.groups if group.size]
        workers = [n for n in self.inventory.nodes if not node_roles.is_control_plane(n)]
        tolerations = pod.get("tolerations") or []
        admitting = [node for node in workers if taints.admits(node, tolerations)]
        accepting = [node for node in admitting if node_affinity.matches(pod, node)]
        if not (accepting and rooms):
            return False
        if len(accepting) == len(workers):
            return sum(rooms) >= needed

        # It is not known which group a node belongs to, so this must hold for every assignment.
        all_managed = sum(group.size for group in self.groups) >= len(workers)
        return (min(rooms) if all_managed else 0) >= needed

    def failed_launches(self, _now: float, /) -> Iterator[Finding]:
        subject = ObjectRef.for_name(self.name)
        for config_map in self.autoscalers.objects("", "ConfigMap"):
            if config_map["metadata"]["name"] != STATUS:
                continue

            # The first count is that of the whole cluster.
            count = _LONG_UNREGISTERED.search((config_map.get("data") or {}).get("status") or "")
            if not count:
                yield Finding.skipped(subject, "its status does not say whether new nodes join")
            elif int(count[1]):
                yield Finding.failed(
                    subject,
                    f"{count[1]} of the machines that it started did not register as nodes in time",
                    remedy=f"find the node group with longUnregistered in ConfigMap {STATUS}, and check the role, "
                    "image and network of its machines; drain no node until a new one has joined",
                    code="new-nodes-do-not-join",
                    related=[config_map],
                )

    def pod_blockers(self, owner: object, pods: list[Object], /) -> Iterator[Finding]:
        if any(annotations_of(pod).get(SAFE_TO_EVICT) == "false" for pod in pods):
            reason = f"{SAFE_TO_EVICT}=false blocks a scale-down of its nodes, but not other drains"
            yield Finding.skipped(f"{owner} in a scale-down", reason, about=owner)


NODE_AUTOSCALERS = [ClusterAutoscaler]
