"""Cluster Autoscaler: the sizes of its node groups, from its status ConfigMap."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

STATUS = "cluster-autoscaler-status"
PRIORITIES = "cluster-autoscaler-priority-expander"
TO_BE_DELETED = "ToBeDeletedByClusterAutoscaler"
SAFE_TO_EVICT = "cluster-autoscaler.kubernetes.io/safe-to-evict"

_SIZES = re.compile(r"cloudProviderTarget[=:] ?(\d+)\W+minSize[=:] ?\d+\W+maxSize[=:] ?(\d+)")
"""Matches both formats of the status: text up to version 1.29, and YAML since."""


@dataclass(frozen=True)
class NodeGroup:
    """The status does not say which labels and taints the nodes of a group have."""

    size: int
    max_size: int

    @property
    def can_grow(self) -> bool:
        return self.size < self.max_size


def node_groups(config_maps: Iterable[Mapping[str, Any]]) -> list[NodeGroup]:
    """Returns the node groups; empty if no Cluster Autoscaler reports its status."""
    return [
        NodeGroup(int(size), int(max_size))
        for config_map in config_maps
        if config_map["metadata"]["name"] == STATUS
        for size, max_size in _SIZES.findall((config_map.get("data") or {}).get("status") or "")
    ]
