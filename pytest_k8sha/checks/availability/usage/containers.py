"""The memory and CPU of containers, against their limits or else their nodes."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator
from itertools import zip_longest
from statistics import fmean
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.checks.availability.usage.scope import NAME_PROMETHEUS, Scope, resource
from pytest_k8sha.clusters.usage import model
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes import pod_resources
from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.pod_status import long_running_statuses
from pytest_k8sha.core.kubernetes.ports import ports_of
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.models.usage.figures import SAMPLE, Figure, Gap, Observation, cores, size
from pytest_k8sha.models.workloads.namespaces import is_system

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.model import ObjectRef

CODES = ("container-memory", "container-cpu")

_HEADROOM = 1.5
_WHOLE_POD = "spec.resources"
"""In place of the name of a container, which cannot have a dot: all containers that share a pod-level limit."""
_MOSTLY_CACHE = 0.5
_MEASURES = {"memory": model.CONTAINER_MEMORY, "cpu": model.CONTAINER_CPU}


class _Reading(NamedTuple):
    """One resource of one container, or of a whole pod."""

    pod: Object
    used: float
    limit: float
    has_limit: bool
    """Otherwise ``limit`` is what its node can allocate."""
    daily: model.Days
    sample: float = 0
    """The current usage; 0 if it is unknown."""

    @property
    def share(self) -> float:
        return self.used / self.limit


def figures(scope: Scope) -> Iterator[Observation]:
    usage = scope.usage
    if not usage.containers and usage.peaks.series.keys().isdisjoint(_MEASURES.values()):
        remedy = f"make metrics-server available, or {NAME_PROMETHEUS}"
        yield Gap("containers", f"{usage.unavailable}; remedy: {remedy}", CODES)
        return

    if not scope.workloads:
        yield Gap("containers", "no workload has a running pod")

    containers = _Containers(scope)
    for ref, pods in scope.workloads.items():
        yield from containers.of_workload(ref, pods)


class _Containers:
    def __init__(self, scope: Scope) -> None:
        self._scope = scope
        self._usage = scope.usage
        self._nodes = {name_of(node): node.get("status") for node in scope.optional("", "Node")}
        # Memory is judged with the pods that a rollout or an eviction has replaced. CPU is not, since it depends
        # on how many replicas there were.
        self._memory = _by_workload(scope.usage.peaks, model.CONTAINER_MEMORY)
        self._rss = _by_workload(scope.usage.peaks, model.CONTAINER_RSS)

    def of_workload(self, ref: ObjectRef, pods: list[Object]) -> Iterator[Observation]:
        by_name = grouped((c["name"], (pod, c)) for pod in pods for c in long_running(pod["spec"]))
        unknown = []
        for name, replicas in by_name.items():
            memory = list(self._readings(replicas, "memory"))
            cpu = list(self._readings(replicas, "cpu"))
            if memory:
                yield self._memory_figure(ref, name, memory)
            if cpu:
                yield self._cpu_figure(ref, name, cpu)
            if not (memory and cpu):
                unknown.append(name)

        yield from self._of_whole_pods(ref, pods)

        if unknown:
            yield Gap(ref, f"a figure or a limit is missing for container {', '.join(unknown)}")

    def _of_whole_pods(self, ref: ObjectRef, pods: list[Object]) -> Iterator[Figure]:
        """Yields the figures for the pod-level limits that several containers share."""
        for name, figure_of in (("memory", self._memory_figure), ("cpu", self._cpu_figure)):
            totals = list(self._totals(pods, name))
            if not totals:
                continue

            samples = [total._replace(used=total.sample, daily=()) for total in totals]
            current = figure_of(ref, _WHOLE_POD, samples)
            highest = figure_of(ref, _WHOLE_POD, totals)
            if current.share >= current.threshold or not highest.daily:
                yield current
            else:
                highest.mitigation = (
                    "this is the sum of its containers' peaks, which may not have coincided"
                )
                yield highest

    def _totals(self, pods: list[Object], name: str) -> Iterator[_Reading]:
        for pod in pods:
            limit = float(pod_resources.shared_limit(pod, name))
            if not limit:
                continue

            containers = [(pod, container) for container in long_running(pod["spec"])]
            parts = list(self._readings(containers, name))
            if len(parts) < 2:  # the figure of the container says the same
                continue

            days = zip_longest(*(part.daily for part in parts))
            daily = tuple(sum(filter(None, day)) or None for day in days)
            sample = sum(part.sample for part in parts)
            used = min(max([sample, *filter(None, daily)]), limit)
            yield _Reading(pod, used, limit, has_limit=True, daily=daily, sample=sample)

    def _readings(self, replicas: list[tuple[Object, Object]], name: str) -> Iterator[_Reading]:
        for pod, container in replicas:
            limit, has_limit = self._limit(pod, container, name)
            daily = self._daily(pod, container["name"], name, limit)
            values = [value for value in daily if value is not None]

            amounts = self._usage.containers.get((pod["metadata"]["namespace"], name_of(pod)), {})
            sample = amounts.get(container["name"])
            current = 0.0
            if sample and not (name == "cpu" and _is_starting(pod, container["name"])):
                current = getattr(sample, name)
                values.append(current)

            if values and limit:
                yield _Reading(pod, max(values), limit, has_limit, daily, current)

    def _limit(self, pod: Object, container: Object, name: str) -> tuple[float, bool]:
        own = pod_resources.limit_in_force(pod, container, name)
        limit = float(own or pod_resources.shared_limit(pod, name))
        of_node = resource(self._nodes.get(pod["spec"].get("nodeName")), "allocatable", name)
        if not limit or 0 < of_node < limit:
            return of_node, False
        return limit, True

    def _daily(self, pod: Object, container: str, name: str, limit: float) -> model.Days:
        if not self._usage.peaks.days:
            return ()

        key = _key(pod, container)
        if name == "memory":
            recorded = self._memory.get(model.key_pattern(key), ())
        else:
            recorded = self._usage.peaks.daily(model.CONTAINER_CPU, key)

        return model.within(recorded, limit)

    def _memory_figure(self, ref: ObjectRef, name: str, readings: list[_Reading]) -> Figure:
        """The fullest replica counts, since each is killed on its own."""
        worst = max(readings, key=lambda reading: reading.share)
        if worst.has_limit:
            bound = f"its memory limit of {size(worst.limit)}"
            remedy = (
                f"raise the memory limit and request of {_holder(worst, name, 'memory')}, for example to "
                f"{math.ceil(worst.limit * _HEADROOM / 2**20)}Mi, if its nodes and quota have room; "
                "or find out why it needs so much"
            )
        else:
            bound = f"the {size(worst.limit)} of memory that its node has for all pods"
            remedy = f"move it to larger nodes, or reduce what container {name} keeps in memory"

        mitigation = ""
        rss = self._rss.get(model.key_pattern(_key(worst.pod, name)), ()) if self._rss else ()
        resident = max(filter(None, rss), default=0)
        if 0 < resident < worst.used * _MOSTLY_CACHE:
            mitigation = f"its RSS is only {size(resident)}, so the rest may be reclaimable cache"

        return Figure(
            ref,
            f"container-memory:{name}",
            worst.used,
            worst.limit,
            f"{_subject(name)} uses {size(worst.used)} of {bound}",
            remedy=_resize_remedy(worst, name, "memory") or remedy,
            basis=f"peak of {self._usage.peak_period}" if worst.daily else SAMPLE,
            daily=worst.daily,
            has_fixed_limit=worst.has_limit,
            mitigation=mitigation,
        )

    def _cpu_figure(self, ref: ObjectRef, name: str, readings: list[_Reading]) -> Figure:
        """The busier half of the replicas counts: one of many is busy by chance, and a standby is always idle."""
        ordered = sorted(readings, key=lambda reading: -reading.share)
        busy = ordered[: max(1, len(ordered) // 2)]
        worst = busy[0]
        share = fmean(reading.share for reading in busy)
        used = share * worst.limit

        if worst.has_limit:
            bound = f"its CPU limit of {cores(worst.limit)}"
            remedy = f"raise the CPU limit of {_holder(worst, name, 'cpu')}, or add replicas if they share the load"
        else:
            bound = f"the {cores(worst.limit)} of CPU that its node has for all pods"
            remedy = "move it to larger nodes, or add replicas if they share the load"
        if len(readings) > 1:
            bound += f", in the busiest {len(busy)} of {len(readings)} pods"

        mitigation = ""
        if not self._gets_requests(worst.pod):
            mitigation = "it has no port and no Service, so its work only takes longer"

        return Figure(
            ref,
            f"container-cpu:{name}",
            used,
            worst.limit,
            f"{_subject(name)} uses {cores(used)} of {bound}",
            remedy=_resize_remedy(worst, name, "cpu") or remedy,
            basis=f"5-minute peak of {self._usage.peak_period}" if worst.daily else SAMPLE,
            daily=worst.daily,
            has_fixed_limit=worst.has_limit,
            is_volatile=True,
            mitigation=mitigation,
        )

    def _gets_requests(self, pod: Object) -> bool:
        namespace = pod["metadata"]["namespace"]
        if is_system(namespace) or ports_of(long_running(pod["spec"])):
            return True

        for service in self._scope.read("", "Service", namespace):
            selector = value_at(service, "spec.selector")
            if covers(selector, labels_of(pod)):
                return True
        return False


def _subject(container: str) -> str:
    return "the whole pod" if container == _WHOLE_POD else f"container {container}"


def _holder(reading: _Reading, container: str, name: str) -> str:
    """Says whose limit applies."""
    if _limit_in_spec(reading.pod, container, name):
        return f"container {container}"
    return "the pod (spec.resources)"


def _resize_remedy(reading: _Reading, container: str, name: str) -> str:
    """Returns the remedy if the limit was already raised, but is not in force; else an empty string."""
    pod = reading.pod
    desired = _limit_in_spec(pod, container, name) or resource(
        pod["spec"].get("resources"), "limits", name
    )
    if not reading.has_limit or desired <= reading.limit:
        return ""

    return (
        f"the resize of pod {name_of(pod)} to a higher limit is not complete, and its conditions say why; "
        "make room on its node, or replace it with a pod that has the higher limit"
    )


def _limit_in_spec(pod: Object, container: str, name: str) -> float:
    for candidate in long_running(pod["spec"]):
        if candidate["name"] == container:
            return resource(candidate.get("resources"), "limits", name)
    return 0


def _is_starting(pod: Object, container: str) -> bool:
    """Whether its startup probe has not succeeded yet. A start takes all the CPU that it gets."""
    for status in long_running_statuses(pod):
        if status["name"] == container:
            return status.get("started") is False and not status.get("ready")
    return False


def _key(pod: Object, container: str) -> str:
    return f"{pod['metadata']['namespace']}/{name_of(pod)}/{container}"


def _by_workload(peaks: model.Peaks, measure: str) -> dict[str, model.Days]:
    series = peaks.series.get(measure, {})
    groups = grouped((model.key_pattern(key), days) for key, days in series.items())
    return {pattern: _highest_by_day(members) for pattern, members in groups.items()}


def _highest_by_day(series: Iterable[model.Days]) -> model.Days:
    return tuple(max(filter(None, day), default=None) for day in zip_longest(*series))
