"""The measured usage of one cluster."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

CONTAINER_CPU = "container-cpu"
"""Cores, by ``NAMESPACE/POD/CONTAINER``."""
CONTAINER_MEMORY = "container-memory"
"""Bytes, by ``NAMESPACE/POD/CONTAINER``."""
CONTAINER_RSS = "container-rss"
NODE_CPU = "node-cpu"
"""Cores, by the name or the address of the node."""
NODE_MEMORY = "node-memory"
NODE_DISK = "node-disk"
"""The used share of the fullest file system."""
NODE_MEMORY_NOW = "node-memory-now"
"""One sample, for a node that is too new to have a peak."""
NODE_DISK_NOW = "node-disk-now"
VOLUME = "volume"
"""Bytes, by ``NAMESPACE/CLAIM``."""
VOLUME_SIZE = "volume-size"
VOLUME_INODES = "volume-inodes"
VOLUME_INODES_SIZE = "volume-inodes-size"
ETCD = "etcd"
"""Bytes, with an empty key."""

BY_NODE = ("node", "instance")
"""The labels of a series, of which one identifies its node."""

ABOVE_LIMIT = 1.05
"""Usage cannot exceed its limit, so a peak above this share is from a time with another limit."""

NO_SERVER = "no Prometheus is named"

# The alphabet of generated names has no vowels (k8s.io/apimachinery/pkg/util/rand).
_GENERATED = re.compile(r"(-[bcdfghj-np-tv-xz24-9]{6,10})?-[bcdfghj-np-tv-xz24-9]{5}(?=/[^/]*$)")

Days = tuple[float | None, ...]
"""One value for each period of 24 hours, the latest first. None for a day without data."""


@dataclass(frozen=True, slots=True)
class Amount:
    """CPU in cores, and memory in bytes."""

    cpu: float
    memory: float


@dataclass(frozen=True)
class Peaks:
    """What a monitoring system has recorded: ``series[measure][key]``, for the last ``days``."""

    series: dict[str, dict[str, Days]] = field(default_factory=dict)
    days: int = 0
    unavailable: str = NO_SERVER
    """Why the server was not read; empty if it was."""
    targets: tuple[Mapping[str, str], ...] = field(default=(), compare=False)
    """The labels of each kubelet that reports now, which tell whose series these are. They are not stored."""

    @property
    def has_failed(self) -> bool:
        """Whether a server is named, and could not be read."""
        return self.unavailable not in {"", NO_SERVER}

    def of_node(self, measure: str, node: Mapping[str, Any]) -> Days:
        for key in node_keys(node):
            daily = self.daily(measure, key)
            if daily:
                return daily
        return ()

    def daily(self, measure: str, key: str) -> Days:
        return self.series.get(measure, {}).get(key, ())

    def highest(self, measure: str, key: str) -> float | None:
        values = [value for value in self.daily(measure, key) if value is not None]
        return max(values, default=None)

    def latest(self, measure: str, key: str) -> float | None:
        return next(iter(self.daily(measure, key)), None)


@dataclass(frozen=True)
class ControlPlaneUsage:
    """What only the API server knows. A copy has its own API server, so a snapshot keeps these figures."""

    etcd_size: float | None = None
    etcd_unavailable: str = "the size was not read from the source"
    etcd_quota: float | None = None
    service_ranges: tuple[str, ...] = ()
    pod_ranges: tuple[str, ...] = ()


@dataclass(frozen=True)
class Usage:
    """One sample from the metrics API, and the peaks from a monitoring system. Either may be missing."""

    containers: dict[tuple[str, str], dict[str, Amount]] = field(default_factory=dict)
    """By the namespace and name of the pod, and then by container."""
    nodes: dict[str, Amount] = field(default_factory=dict)
    unavailable: str = ""
    """Why there are no pod metrics; empty if there are."""
    nodes_unavailable: str = ""
    peaks: Peaks = field(default_factory=Peaks)
    control_plane: ControlPlaneUsage = ControlPlaneUsage()

    @classmethod
    def missing(cls, reason: str) -> Usage:
        return cls(unavailable=reason, nodes_unavailable=reason)

    @property
    def peak_period(self) -> str:
        """The period of the peaks, such as ``7 days``; empty without peaks."""
        if not self.peaks.days:
            return ""
        return "24 hours" if self.peaks.days == 1 else f"{self.peaks.days} days"

    def cpu_peak(self, namespace: str, pod: str, container: str) -> float | None:
        """Returns the highest average over 5 minutes in cores, without the start of the container."""
        return self.peaks.highest(CONTAINER_CPU, f"{namespace}/{pod}/{container}")

    def memory_peak(self, namespace: str, pod: str, container: str) -> float | None:
        """Returns the largest working set in bytes."""
        return self.peaks.highest(CONTAINER_MEMORY, f"{namespace}/{pod}/{container}")


NOT_RECORDED = Usage.missing("the snapshot has no usage figures")


def key_pattern(key: str) -> str:
    """Returns what the replicas of a container share: ``shop/api-*/app`` for ``shop/api-7d9f8b6c5-x2x4z/app``."""
    return _GENERATED.sub("-*", key)


def node_keys(node: Mapping[str, Any]) -> list[str]:
    """Returns the name and the addresses of a node. A series can have any of them."""
    addresses = (node.get("status") or {}).get("addresses") or ()
    return [node["metadata"]["name"], *(entry["address"] for entry in addresses)]


def host_of(instance: str) -> str:
    """Returns the value of an ``instance`` label without its port."""
    return (instance.rpartition(":")[0] or instance).strip("[]")


def within(daily: Days, limit: float) -> Days:
    """Returns the peaks that are possible with this limit; empty if none is."""
    highest = limit * ABOVE_LIMIT
    possible = tuple(None if value is None or value > highest else value for value in daily)
    return possible if any(value is not None for value in possible) else ()
