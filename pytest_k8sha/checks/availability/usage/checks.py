"""Checks that nothing is about to run out."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import cache
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.checks.availability.usage import (
    addresses,
    containers,
    counts,
    nodes,
    starts,
    volumes,
)
from pytest_k8sha.checks.availability.usage.scope import Scope
from pytest_k8sha.clusters.usage.reader import read_control_plane, read_usage
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.reason_code import ReasonCode
from pytest_k8sha.models.network.address_ranges import cluster_reader
from pytest_k8sha.models.usage.figures import Gap, Observation, judge_usage

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.usage.history import UsageHistory


class LimitKind(NamedTuple):
    """One kind of limit. A missing permission skips only the part that needs it."""

    name: str
    figures: Callable[[Scope], Iterable[Observation]]
    codes: tuple[str, ...]


CONTAINERS = [LimitKind("containers", containers.figures, containers.CODES)]
NODES_AND_VOLUMES = [
    LimitKind("nodes", nodes.figures, nodes.CODES),
    LimitKind("the disks of nodes", nodes.disks, nodes.DISK_CODES),
    LimitKind("volumes", volumes.figures, volumes.CODES),
]
FROM_STATUS = [
    LimitKind("start times", starts.figures, starts.CODES),
    LimitKind("quotas", counts.quotas, counts.QUOTA_CODES),
    LimitKind("pod slots", counts.pod_slots, counts.SLOT_CODES),
    LimitKind("pod addresses", addresses.of_pods, addresses.POD_CODES),
    LimitKind("the Service range", addresses.of_services, addresses.SERVICE_CODES),
    LimitKind("the size of etcd", counts.etcd, counts.ETCD_CODES),
]


def _running_out(name: str, what: str, code: str = "", absorbs: tuple[str, ...] = ()) -> Cause:
    title = f"{{object}} {{is|are}} running out of {what}"
    return Cause(name, "broken", title, code=code, absorbs=absorbs)


@check(
    "AVL-USE-001",
    "No container is close to its memory or CPU limit",
    severity="high",
    impact="observe",
    why="A container is killed at its memory limit, and slowed down at its CPU limit. Its load then moves to replicas "
    "that are just as full.",
    remedy="Raise the limit, or reduce the load of each replica.",
    controls=control_sets.CAPACITY,
    causes=[
        _running_out("memory-near-limit", "memory"),
        _running_out("cpu-near-limit", "CPU", "container-cpu", ("overloaded-after-loss",)),
    ],
    reads=["replicasets.apps"],
    on_copy="configuration",
)
def check_containers(
    cluster: Cluster, namespaces: list[str], usage_history: UsageHistory, judge: Judge
) -> None:
    """Fails at 90 % of the limit, or of the node for a container without one, and if the trend reaches the limit within
    14 days. It needs the metrics API or a Prometheus.

    A pod-level limit is compared with the sum of the pod's containers. If only the sum of their peaks is too high, the
    finding is a suggestion. While a resize is pending, the limit in the pod's status counts.

    It includes the system namespaces, except those that a provider manages. Pods that run to completion are left out.

    Memory is judged in the replica that uses the most, and CPU in the busier half of the replicas.
    Memory is the working set, which includes active file cache. If Prometheus shows that less than
    half of it is RSS, the finding is a suggestion. One sample cannot tell.

    In nightly runs, a finding of any AVL-USE check does not come and go with the load. It stays
    open until its limit is raised, usage falls to 60 % of the threshold (for CPU in three runs in a
    row), or usage has been below the threshold for more than seven nights. A night without metrics
    closes nothing.

    Each record has the last 14 nights of the figures that are reported, and of the highest 500 of
    each check. `k8sha check --compare` carries them over too. The forecast ignores an outlier, and
    needs more than five nights if the figures scatter. A single jump gives no forecast.
    """
    judge_measured(_scope(cluster, namespaces), CONTAINERS, usage_history, judge)


@check(
    "AVL-USE-002",
    "No node or volume is nearly full",
    severity="high",
    impact="observe",
    why="The scheduler counts requests, not usage. A full node evicts or slows down its pods, and a full volume "
    "rejects every write.",
    remedy="Add capacity, and set requests to what the pods use.",
    controls=control_sets.CAPACITY,
    causes=[
        _running_out("node-memory-nearly-full", "memory"),
        _running_out("node-cpu-nearly-full", "CPU", "node-cpu"),
        _running_out("node-disk-nearly-full", "disk space", "node-disk"),
        _running_out("volume-nearly-full", "space", "volume"),
    ],
    on_copy="configuration",
)
def check_nodes_and_volumes(
    cluster: Cluster, namespaces: list[str], usage_history: UsageHistory, judge: Judge
) -> None:
    """Fails at 90 % of a node's memory or CPU, 87 % of its disk, and 85 % of a volume's space or inodes. Nodes are
    reported by pool. Disks and volumes need a Prometheus.

    The memory of any node of a pool counts, and the CPU of a third of them. The threshold for disks
    is below the 90 % at which the kubelet evicts pods. The kubelet is not asked, because the
    permission `nodes/proxy` also allows commands in every pod.

    Clouds reuse IP addresses. A node whose series are found by its address, or by a name such as
    `ip-10-0-0-7`, has peaks only for the whole days since its creation. On its first day, one
    sample counts. If you may list nodes, a Prometheus that has the nodes of another cluster is not
    used.
    """
    judge_measured(_scope(cluster, namespaces), NODES_AND_VOLUMES, usage_history, judge)


@check(
    "AVL-USE-003",
    "Pod slots, addresses, quotas, etcd and start times are not close to their limits",
    severity="high",
    impact="observe",
    why="Running pods do not notice these limits. They stop the next pod, node or restart.",
    remedy="Raise the limit that the finding names.",
    controls=control_sets.CAPACITY,
    causes=[
        _running_out("pod-slots-nearly-full", "pod slots"),
        _running_out(
            "pod-addresses-nearly-full",
            "pod addresses",
            "node-addresses",
            absorbs=("more-slots-than-addresses",),
        ),
        Cause("pod-addresses-nearly-full", code="subnet-full"),
        _running_out(
            "pod-range-nearly-full",
            "pod addresses for new nodes",
            "pod-range",
            absorbs=("maximum-exceeds-pod-range",),
        ),
        _running_out("service-range-nearly-full", "Service addresses", "service-range"),
        Cause(
            "more-slots-than-addresses",
            "maintenance",
            "{object} {accepts|accept} more pods than {it has|they have} addresses for",
            code="more-slots-than-addresses",
            cluster_wide=True,
        ),
        Cause(
            "maximum-exceeds-pod-range",
            "hygiene",
            "The autoscaler of {object} may add more nodes than the pod range has room for",
            code="maximum-exceeds-pod-range",
        ),
        Cause(
            "start-near-probe-limit",
            "broken",
            "{object} {takes|take} nearly as long to start as {its probe allows|their probes allow}",
            code="start-time",
        ),
        Cause("quota-nearly-full", code="quota"),
        Cause("etcd-out-of-space", code="etcd-size"),
    ],
    reads=["replicasets.apps", "servicecidrs.networking.k8s.io"],
    on_copy="configuration",
)
def check_limits_from_status(
    cluster: Cluster, namespaces: list[str], usage_history: UsageHistory, judge: Judge
) -> None:
    """Needs no metrics API. Fails at 90 % of pod slots and quotas, and at 80 % of IPv4 addresses, of etcd's quota, and
    of the time that a probe allows for a start.

    A quota that is met exactly counts as intended, unless it counts 50 objects or more, or an earlier run saw it lower.
    Pod slots are not judged while a node autoscaler can add nodes.

    Pod slots are the pod capacity of all nodes with the same taints. These address ranges are
    judged:

    - The Service range.
    - The cluster's pod range, of which each node takes a part. It fails at 50 % if the autoscaler's
      maximum does not fit.
    - The pod addresses of a node that has more slots than addresses, also with the Amazon VPC CNI.
      A `podCIDR` that is too small is always reported.

    IPv6 ranges are not judged. The size of a cloud's subnet is not in the cluster, so a full AWS
    subnet is noticed only after the VPC CNI was refused an address, and only with Prometheus.

    Unless a static pod sets etcd's quota, it is assumed to be 2 GiB, or 6 GiB on a managed control
    plane. If the database is already larger than that, the quota is assumed to be 8 GiB.
    """

    def observations() -> Iterator[Observation]:
        scope = _scope(cluster, namespaces)
        # A twin that is named as a context would show its own control plane.
        if cluster.state.provider == "twin" or not cluster.capabilities.is_twin:
            scope.usage = replace(scope.usage, control_plane=read_control_plane(cluster.snapshot))
        yield from observe(scope, FROM_STATUS)

    judge_usage(observations(), usage_history, judge)


def judge_measured(
    scope: Scope, parts: list[LimitKind], history: UsageHistory, judge: Judge
) -> None:
    """If the user has named a Prometheus that cannot be read, one sample is not enough for a pass."""
    peaks = scope.usage.peaks
    if peaks.has_failed:
        judge.inconclusive("the peaks", peaks.unavailable)
    judge_usage(observe(scope, parts), history, judge, is_partial=peaks.has_failed)


def observe(scope: Scope, parts: list[LimitKind]) -> Iterator[Observation]:
    for part in parts:
        try:
            yield from part.figures(scope)
        except ApiError as error:
            if error.status != 403:
                raise
            yield Gap(part.name, str(error), part.codes, str(ReasonCode.REQUIREMENT_UNKNOWN))


def _scope(cluster: Cluster, namespaces: list[str]) -> Scope:
    lists = cluster.snapshot

    def read(group: str, kind: str, namespace: str) -> list[Object]:
        if group not in {"", "apps"}:
            return lists.of_kind(group, kind)

        api_version = f"{group}/v1".lstrip("/")
        try:
            return lists.list(api_version, kind, namespace)
        except ApiError as error:
            if error.status != 403 or not namespace:
                raise
        return cluster.resource(api_version, kind).list(namespace)

    usage = read_usage(lists, namespaces)
    return Scope(cluster.ref, usage, cache(read), cluster_reader(cluster), namespaces)
