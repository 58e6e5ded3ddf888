"""Whether a pod is within the bounds of LimitRanges, as the LimitRanger admission plugin decides."""

from __future__ import annotations

from collections.abc import Iterator

from pytest_k8sha.core.kubernetes import limit_ranges, pod_resources
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.objects import Object, value_at
from pytest_k8sha.core.kubernetes.pod_resources import Amounts, amounts, declared, show


def violations(limit_range: Object, spec: Object) -> Iterator[str]:
    """The bounds that a pod violates. The defaults must already be applied to ``spec``."""
    for item in value_at(limit_range, "spec.limits") or ():
        if item.get("type") == "Pod":
            without_overhead = {**spec, "overhead": None}
            yield from _bounds(
                item,
                "the pod",
                pod_resources.requests(without_overhead),
                pod_resources.limits(without_overhead),
            )
        elif item.get("type") == "Container":
            for container in all_containers(spec):
                yield from _bounds(
                    item,
                    f"container {container['name']}",
                    declared(container, "requests"),
                    declared(container, "limits"),
                )

    if spec.get("resources"):
        yield from _defaults_above_pod_level(limit_range, spec)


def _defaults_above_pod_level(limit_range: Object, spec: Object) -> Iterator[str]:
    """LimitRanger sets its defaults without looking at pod-level resources, and validation then rejects the pod."""
    for field, quantities in limit_ranges.container_defaults([limit_range]).items():
        exceeded = pod_resources.exceeded_pod_level(spec, field)
        for name, default in amounts(quantities).items():
            is_applied = any(declared(c, field).get(name) == default for c in all_containers(spec))
            if is_applied and name in exceeded:
                yield (
                    f"with the default {field}.{name} of {show(name, default)}, "
                    f"the containers exceed the pod-level {show(name, exceeded[name])}"
                )


def _bounds(item: Object, part: str, requests: Amounts, limits: Amounts) -> Iterator[str]:
    """Yields the bounds of one LimitRange item that ``part``, a pod or a container, violates."""
    for name, bound in amounts(item.get("min")).items():
        if name not in requests or min(requests[name], limits.get(name, bound)) < bound:
            yield f"{part} must request at least {show(name, bound)} {name}"

    for name, bound in amounts(item.get("max")).items():
        if name not in limits or max(limits[name], requests.get(name, bound)) > bound:
            yield f"{part} must be limited to at most {show(name, bound)} {name}"

    for name, bound in amounts(item.get("maxLimitRequestRatio")).items():
        if not (requests.get(name) and limits.get(name)) or limits[name] > bound * requests[name]:
            yield f"{part} must have a {name} limit of at most {float(bound):g} times its request"

    # LimitRanger sets the default limit without looking at the request, and validation then rejects a request above
    # its limit.
    for name, bound in amounts(item.get("default")).items():
        if limits.get(name) == bound < requests[name]:
            yield f"{part} requests more {name} than the default limit of {show(name, bound)}"
