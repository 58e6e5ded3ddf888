"""The memory, CPU and disks of nodes, by pool."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.usage.scope import NAME_PROMETHEUS, Scope, resource
from pytest_k8sha.clusters.usage import model
from pytest_k8sha.core.kubernetes import pod_resources
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.owners import stays_on_node
from pytest_k8sha.models.usage.figures import SAMPLE, Figure, Gap, Observation, cores, size
from pytest_k8sha.models.workloads.unmanaged_pods import runs_to_completion

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.model import ObjectRef

CODES = ("node-memory", "node-cpu")
DISK_CODES = ("node-disk",)

_DISK_THRESHOLD = 0.87
"""By default, the kubelet lets images fill a disk to 85 %, and evicts pods at 90 %."""
_MEASURES = {"memory": model.NODE_MEMORY, "cpu": model.NODE_CPU}
_FORMATS = {"memory": size, "cpu": cores}
_NOUNS = {"memory": "memory", "cpu": "CPU"}


def figures(scope: Scope) -> Iterator[Observation]:
    usage = scope.usage
    if not usage.nodes and usage.peaks.series.keys().isdisjoint(_MEASURES.values()):
        yield Gap("nodes", usage.nodes_unavailable, CODES)
        return

    for pool, nodes in scope.pools.items():
        memory = _fullest_first(scope, pool, nodes, "memory")
        cpu = _fullest_first(scope, pool, nodes, "cpu")
        if not (memory and cpu):
            yield Gap(pool, "it has no metrics of its memory or CPU")

        if memory:
            figure, node = memory[0]
            figure.remedy += _largest_excess(scope, node, "memory")
            yield figure

        if cpu:
            # One busy node of many is chance, so a third of them must be as busy.
            index = (len(cpu) - 1) // 3
            figure, node = cpu[index]
            figure.remedy += _largest_excess(scope, node, "cpu")
            if index:
                figure.seen = (
                    f"{index + 1} of {len(cpu)} nodes are at least this busy: {figure.seen}"
                )
            if _runs_only_jobs(scope, nodes):
                figure.mitigation = "it runs only batch jobs, which then take longer"
            yield figure


def _fullest_first(
    scope: Scope, pool: ObjectRef, nodes: list[Object], name: str
) -> list[tuple[Figure, Object]]:
    measured = []
    for node in nodes:
        figure = _figure(scope, pool, node, name)
        if figure:
            measured.append((figure, node))
    return sorted(measured, key=lambda pair: -pair[0].share)


def _figure(scope: Scope, pool: ObjectRef, node: Object, name: str) -> Figure | None:
    # The usage of a node includes its daemons, so on a healthy node it can exceed what is allocatable.
    allocatable = resource(node.get("status"), "allocatable", name)
    limit = resource(node.get("status"), "capacity", name) or allocatable

    peaks = scope.usage.peaks
    daily = model.within(peaks.of_node(_MEASURES[name], node), limit)
    current = peaks.of_node(model.NODE_MEMORY_NOW, node) if name == "memory" else ()
    values = [value for value in daily or current if value is not None]
    sample = scope.usage.nodes.get(name_of(node))
    if sample:
        values.append(getattr(sample, name))

    if not (values and limit):
        return None

    show = _FORMATS[name]
    used = max(values)
    seen = f"node {name_of(node)} uses {show(used)} of its {show(limit)} of {_NOUNS[name]}"

    # The kubelet also evicts pods when they alone exceed the allocatable memory.
    if name == "memory" and allocatable:
        of_pods = sum(_used_by(scope, pod, name) for pod in scope.pods_on(node))
        if of_pods / allocatable > used / limit:
            used = of_pods
            limit = allocatable
            daily = ()
            seen = f"the pods of node {name_of(node)} use {size(used)} of its {size(limit)} of allocatable memory"

    peak = "1-hour peak" if name == "cpu" else "peak"
    return Figure(
        pool,
        f"node-{name}",
        used,
        limit,
        seen,
        remedy=f"add nodes or use larger ones, and then raise the {_NOUNS[name]} requests to what the pods use",
        basis=f"{peak} of {scope.usage.peak_period}" if daily else SAMPLE,
        daily=daily,
        has_fixed_limit=pool.kind == "Node",
        is_volatile=name == "cpu",
    )


def _used_by(scope: Scope, pod: Object, name: str) -> float:
    amounts = scope.usage.containers.get((pod["metadata"]["namespace"], name_of(pod)), {})
    return sum(getattr(amount, name) for amount in amounts.values())


def _largest_excess(scope: Scope, node: Object, name: str) -> str:
    """Returns a clause that names the pod which uses the most beyond its request; empty if none does."""
    excesses = {}
    for pod in scope.pods_on(node):
        requested = float(pod_resources.requests(pod["spec"]).get(name, 0))
        key = f"{pod['metadata']['namespace']}/{name_of(pod)}"
        excesses[key] = _used_by(scope, pod, name) - requested

    largest, excess = max(excesses.items(), key=lambda item: item[1], default=("", 0))
    if excess <= 0:
        return ""
    return f"; pod {largest} uses {_FORMATS[name](excess)} more than it requests"


def _runs_only_jobs(scope: Scope, nodes: list[Object]) -> bool:
    has_jobs = False
    for node in nodes:
        for pod in scope.pods_on(node):
            if runs_to_completion(pod):
                has_jobs = True
            elif not stays_on_node(pod):
                return False
    return has_jobs


def disks(scope: Scope) -> Iterator[Observation]:
    peaks = scope.usage.peaks
    if model.NODE_DISK not in peaks.series:
        reason = why_no_series(peaks, "node_filesystem_avail_bytes")
        yield Gap("the disks of nodes", reason, DISK_CODES)
        return

    for pool, nodes in scope.pools.items():
        shares = []
        for node in nodes:
            daily = peaks.of_node(model.NODE_DISK, node)
            share = next(iter(daily or peaks.of_node(model.NODE_DISK_NOW, node)), None)
            if share is not None:
                shares.append((share, name_of(node), "peak of 24 hours" if daily else SAMPLE))
        if not shares:
            yield Gap(pool, "Prometheus has no series of its disks")
            continue

        share, name, basis = max(shares)
        yield Figure(
            pool,
            "node-disk",
            share,
            1,
            f"the fullest disk is that of node {name}",
            remedy="give the nodes larger disks, or find the pods whose logs, emptyDir volumes or images fill them",
            threshold=_DISK_THRESHOLD,
            basis=basis,
            forecast=False,  # images pile up steadily, until the kubelet removes them
        )


def why_no_series(peaks: model.Peaks, metric: str) -> str:
    if peaks.unavailable == model.NO_SERVER:
        return f"only Prometheus has these figures; remedy: {NAME_PROMETHEUS}"
    return peaks.unavailable or f"Prometheus has no series {metric}"
