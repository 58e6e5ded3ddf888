"""Moves the usage that was measured in the primary to the containers and nodes of the standby."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes import pod_resources, quantity
from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.whatif.load.findings import NODE_THRESHOLD
from pytest_k8sha.whatif.load.nodes import NodeUsage, Resource

if TYPE_CHECKING:
    from fractions import Fraction

    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Workload
    from pytest_k8sha.whatif.replicas import Source
    from pytest_k8sha.whatif.standby.model import ClusterView, ScaleUp

_NAMES: dict[Resource, str] = {"cpu": "CPU", "memory": "memory"}


def judge(
    scale_ups: Sequence[ScaleUp], primary: ClusterView, standby: ClusterView, source: Source
) -> None:
    """Adds a failure to each workload whose limits or nodes are too small for the load."""
    for resource in _NAMES:
        added: dict[ScaleUp, float] = {}
        for scale_up in scale_ups:
            workload = scale_up.pair.primary
            samples = _usage(primary, workload, resource, with_peaks=False)
            if not samples:
                scale_up.notes.add("its load is not known")
                continue

            _check_limits(scale_up, primary, standby, resource)

            # The peaks of several workloads need not coincide, so the nodes get the samples.
            added[scale_up] = sum(map(_mean, samples.values())) * workload.replicas
            if resource == "memory":  # a pod that runs already does not need its memory twice
                own = _usage(standby, scale_up.pair.standby, resource, with_peaks=False)
                added[scale_up] = max(added[scale_up] - sum(map(sum, own.values())), 0)

        _check_nodes(added, source, resource)


def _usage(
    cluster: ClusterView, workload: Workload, resource: Resource, *, with_peaks: bool
) -> dict[str, list[float]]:
    """Returns the usage of each measured pod, by container."""
    usage = cluster.usage
    peak_of = usage.cpu_peak if resource == "cpu" else usage.memory_peak

    amounts = defaultdict(list)
    for pod in map(name_of, cluster.inventory.pods_of(workload)):
        for container, sample in usage.containers.get((workload.namespace, pod), {}).items():
            peak = peak_of(workload.namespace, pod, container) if with_peaks else None
            amounts[container].append(max(getattr(sample, resource), peak or 0))
    return amounts


def _check_limits(
    scale_up: ScaleUp, primary: ClusterView, standby: ClusterView, resource: Resource
) -> None:
    pair = scale_up.pair
    moved = _usage(primary, pair.primary, resource, with_peaks=True)
    own = _usage(standby, pair.standby, resource, with_peaks=False)
    primary_limits = _limits(primary.inventory.running_spec(pair.primary), resource)
    autoscaler = standby.inventory.indexes.autoscaler_of(pair.standby)
    most_pods = max(scale_up.size, value_at(autoscaler, "spec.maxReplicas") or 0)

    for name, limit in _limits(scale_up.pod.spec, resource).items():
        if name not in moved:
            continue

        # AVL-USE reports a container that is already at the same limit in the primary.
        needed = max(moved[name])
        if name in primary_limits and float(primary_limits[name]) <= min(float(limit), needed):
            continue

        if resource == "cpu":
            total = _mean(moved[name]) * pair.primary.replicas + sum(own.get(name, ()))
            needed = total / most_pods
        if needed > limit:
            label = f"{_NAMES[resource]} limit of {pod_resources.show(resource, limit)}"
            scale_up.fail(
                f"overloaded:{resource}:{name}",
                f"with the measured load, container {name} needs {100 * needed / float(limit):.0f} % of its {label}",
                f"raise the {_NAMES[resource]} limit of container {name}",
            )


def _limits(spec: Object, resource: Resource) -> dict[str, Fraction]:
    limits = {}
    for container in long_running(spec):
        limit = quantity.parse(pod_resources.container_limit(spec, container, resource) or "0")
        if limit:
            limits[container["name"]] = limit
    return limits


def _check_nodes(added: dict[ScaleUp, float], source: Source, resource: Resource) -> None:
    """Assumes the best placement, as `whatif.load.nodes` does. A node without metrics counts as idle."""
    usage = NodeUsage(source, resource)
    by_nodes = defaultdict(list)
    for scale_up, amount in added.items():
        # One that has a finding may not get its pods, or gets them on nodes that do not exist yet.
        if amount and not scale_up.findings:
            by_nodes[source.matching(scale_up.pod.spec)].append(scale_up)

    for nodes, scale_ups in by_nodes.items():
        total = 0.0
        used = 0.0
        for node in nodes:
            amounts = pod_resources.amounts(value_at(source.nodes[node], "status.allocatable"))
            allocatable = float(amounts.get(resource, 0))
            total += allocatable
            free = usage.free(node)
            if free is not None:
                used += allocatable - free

        for other_nodes, others in by_nodes.items():
            if other_nodes <= nodes:
                used += sum(added[other] for other in others)

        if total and used >= total * NODE_THRESHOLD:
            share = f"{100 * used / total:.0f} % of their {_NAMES[resource]}"
            remedy = "add nodes, and raise requests that are below the real usage"
            for scale_up in scale_ups:
                text = f"with the measured load, its nodes need {share}"
                scale_up.fail(f"no-room:{resource}", text, remedy)


def _mean(amounts: list[float]) -> float:
    return sum(amounts) / len(amounts)
