"""Reads the CPU usage of a container from its cgroup."""

from __future__ import annotations

from dataclasses import dataclass, field
from fractions import Fraction
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments import tenant_pods

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

UNBOUNDED = frozenset({"max", "-1"})


@dataclass(frozen=True)
class Meter:
    """The CPU statistics of a container's cgroup: seconds used, times throttled, and CPUs allowed (None: no limit)."""

    used: float
    throttled: int
    allowed: Fraction | None
    at: float = field(default=0.0, compare=False)
    """When ``used`` was read, on the monotonic clock. Reading each file takes an exec in the pod, which is slow."""

    def since(self, earlier: Meter) -> float:
        """Returns the average number of CPUs used."""
        return (self.used - earlier.used) / (self.at - earlier.at)


def meter(cluster: ConnectedCluster, pod: dict[str, Any]) -> Meter:
    """Reads the cgroup (v2 or v1) from inside the container. Raises `Inconclusive` if there is none."""

    def file(path: str) -> str:
        return (tenant_pods.read(cluster.client, pod, f"/sys/fs/cgroup/{path}") or "").strip()

    stat = _parse_stat(file("cpu.stat"))
    at = clock.now()
    # cgroup v2 has everything in one directory, and counts in microseconds.
    if "usage_usec" in stat:
        quota, _, period = file("cpu.max").partition(" ")
        return Meter(
            stat["usage_usec"] / 1e6, stat.get("nr_throttled", 0), _cpu_limit(quota, period), at
        )

    # cgroup v1 has a directory for each controller, and counts in nanoseconds.
    stat = _parse_stat(file("cpu/cpu.stat"))
    used = file("cpuacct/cpuacct.usage")
    at = clock.now()
    if not used:
        raise Inconclusive("the pod cannot read its cgroup, so its usage is unknown")

    allowed = _cpu_limit(file("cpu/cpu.cfs_quota_us"), file("cpu/cpu.cfs_period_us"))
    return Meter(int(used) / 1e9, stat.get("nr_throttled", 0), allowed, at)


def _parse_stat(text: str) -> dict[str, int]:
    lines = (line.partition(" ") for line in text.splitlines())
    return {name: int(value) for name, _, value in lines if value.isdigit()}


def _cpu_limit(quota: str, period: str) -> Fraction | None:
    if quota and quota not in UNBOUNDED:
        return Fraction(int(quota), int(period or 100_000))
    return None
