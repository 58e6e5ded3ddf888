"""Predicts the CPU usage of the replicas that remain after a loss."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.kubernetes import pod_resources
from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.objects import name_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.usage.model import Usage
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.load.nodes import NodeUsage
    from pytest_k8sha.whatif.replicas import Replica

WHOLE_POD = ""
"""In place of the name of a container: all containers of a pod that has a pod-level limit."""

_IDLE = 0.02
"""The cores below which a container is taken for idle, such as a sidecar that reloads files."""
_ALWAYS_AVAILABLE = 0.25
"""The cores that a container is assumed to get on a busy node. The node itself is reported instead."""


class _Container(NamedTuple):
    """One container of one pod. The amounts are cores."""

    replica: Replica
    used: float
    available: float
    has_limit: bool
    """Whether ``available`` is its limit, and not what its node has left."""


@dataclass(frozen=True)
class PodDemand:
    """The CPU that the container with the least room needs after a loss. The amounts are cores."""

    container: str
    pods: int
    """The number of pods that share the load."""
    needed: float
    used: float
    available: float
    has_limit: bool

    @property
    def subject(self) -> str:
        """What needs the CPU, for messages."""
        return "the whole pod" if self.container == WHOLE_POD else f"container {self.container}"

    @property
    def share(self) -> float:
        return self.needed / self.available

    @property
    def is_bounded(self) -> bool:
        """Whether it is known how much CPU the container can get."""
        return math.isfinite(self.available)


class WorkloadUsage:
    """The CPU usage of the ready pods of one workload. Each is its peak, if one is known."""

    def __init__(self, replicas: Sequence[Replica], usage: Usage, nodes: NodeUsage) -> None:
        self.replicas = replicas
        self.has_peak = False
        self.unmeasured = 0
        """The number of pods without metrics. Each is assumed to use the average of the others."""
        self._containers: dict[str, dict[Replica, _Container]] = defaultdict(dict)
        for replica in replicas:
            self._read_pod(replica, usage, nodes)

        self.averages: dict[str, float] = {}
        """The average usage of each container."""
        self._least_room_first: dict[str, list[_Container]] = {}
        for name, by_replica in self._containers.items():
            containers = sorted(by_replica.values(), key=lambda c: c.available - c.used)
            self._least_room_first[name] = containers
            self.averages[name] = sum(c.used for c in containers) / len(containers)

    def without(self, lost: Collection[Replica], added: int = 0) -> PodDemand | None:
        """Divides the usage of the lost pods evenly among the others, and ``added`` new ones.

        Returns None if no pod with metrics remains.
        """
        remaining = len(self.replicas) - len(lost)
        pods = remaining + added

        demands = []
        for name, containers in self._least_room_first.items():
            busiest = next((c for c in containers if c.replica not in lost), None)
            if busiest is None:
                continue

            moved = sum(self._used(name, replica) for replica in lost)
            if self.averages[name] < _IDLE:
                moved = 0

            needed = (busiest.used * remaining + moved) / pods
            demands.append(
                PodDemand(name, pods, needed, busiest.used, busiest.available, busiest.has_limit)
            )
        return max(demands, key=lambda demand: (demand.share, demand.is_bounded), default=None)

    def _used(self, name: str, replica: Replica) -> float:
        container = self._containers[name].get(replica)
        return container.used if container else self.averages[name]

    def _read_pod(self, replica: Replica, usage: Usage, nodes: NodeUsage) -> None:
        pod = name_of(replica.pod)
        samples = usage.containers.get((replica.namespace, pod))
        if not samples:
            self.unmeasured += 1
            return

        free = nodes.free(replica.node)
        largest_burst = 0.0
        for container in long_running(replica.pod["spec"]):
            name = container["name"]
            if name not in samples:
                continue

            sample = samples[name].cpu
            peak = usage.cpu_peak(replica.namespace, pod, name)
            self.has_peak |= peak is not None
            used = max(sample, peak or 0)
            largest_burst = max(largest_burst, used - sample)

            limit = float(pod_resources.limit_in_force(replica.pod, container, "cpu")) or math.inf
            on_node = _available_on_node(_request(replica.pod, container), sample, free)
            self._containers[name][replica] = _Container(
                replica, used, min(limit, on_node), has_limit=limit <= on_node
            )

        shared = float(pod_resources.shared_limit(replica.pod, "cpu"))
        if shared:
            # The peaks of the containers need not coincide, so only one is added.
            total = sum(amount.cpu for amount in samples.values()) + largest_burst
            self._containers[WHOLE_POD][replica] = _Container(
                replica, total, shared, has_limit=True
            )


def _request(pod: Object, container: Object) -> float:
    """Returns the CPU request of a container, or the part of a pod-level request that the others leave."""
    spec = pod["spec"]
    if "cpu" not in pod_resources.declared(spec, "requests"):
        return float(pod_resources.declared(container, "requests").get("cpu", 0))

    left = pod_resources.requests(spec)["cpu"]
    for other in long_running(spec):
        if other["name"] != container["name"]:
            left -= pod_resources.declared(other, "requests").get("cpu", 0)
    return float(left)


def _available_on_node(request: float, used: float, free: float | None) -> float:
    if free is None:
        return math.inf

    # A container gets its request even on a busy node.
    return max(used + max(free, 0), request, _ALWAYS_AVAILABLE)
