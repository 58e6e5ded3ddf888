"""The effective requests and limits of a pod, as the scheduler and the quota admission plugin count them.

https://kubernetes.io/docs/concepts/workloads/pods/sidecar-containers/#resource-sharing-within-containers
"""

from __future__ import annotations

from collections.abc import Mapping
from fractions import Fraction
from functools import lru_cache
from typing import Any

from pytest_k8sha.core.kubernetes import quantity
from pytest_k8sha.core.kubernetes.containers import all_containers, is_native_sidecar
from pytest_k8sha.core.kubernetes.pod_status import long_running_statuses

Amounts = dict[str, Fraction]

_parse = lru_cache(maxsize=4096)(quantity.parse)


def amounts(quantities: Mapping[str, Any] | None) -> Amounts:
    """The numbers of a resource list, such as ``status.allocatable``."""
    return {name: _parse(value) for name, value in (quantities or {}).items()}


def add(total: Amounts, extra: Mapping[str, Fraction]) -> Amounts:
    """Add ``extra`` to ``total`` in place, and return ``total``."""
    for name, value in extra.items():
        total[name] = total[name] + value if name in total else value
    return total


def written_quantities(container: Mapping[str, Any], field: str) -> dict[str, Any]:
    """The ``requests`` or ``limits`` of a container, as written. A missing request defaults to the limit.

    The values are not parsed, so they may be invalid. Empty values are left out.
    """
    resources = container.get("resources") or {}
    written = {}
    for part in ("limits", field):
        for name, value in (resources.get(part) or {}).items():
            if value is not None and value != "":
                written[name] = value
    return written


def declared(container: Mapping[str, Any], field: str) -> Amounts:
    """The `written_quantities` of a container as numbers."""
    return amounts(written_quantities(container, field))


def requests(pod_spec: Mapping[str, Any]) -> Amounts:
    """The requests of a pod or template, with init containers, sidecars, pod-level resources and overhead."""
    pod_level = pod_spec.get("resources") or {}
    # Later values win: a pod-level limit is only the default for a request that nobody sets.
    total = (
        amounts(pod_level.get("limits"))
        | _total(pod_spec, "requests")
        | amounts(pod_level.get("requests"))
    )
    return add(total, amounts(pod_spec.get("overhead")))


def limits(pod_spec: Mapping[str, Any]) -> Amounts:
    """The limits of a pod or template. Overhead is added only to resources that have a limit."""
    total = _total(pod_spec, "limits") | declared(pod_spec, "limits")
    return add(
        total,
        {
            name: value
            for name, value in amounts(pod_spec.get("overhead")).items()
            if total.get(name)
        },
    )


def exceeded_pod_level(pod_spec: Mapping[str, Any], field: str) -> Amounts:
    """The pod-level ``requests`` or ``limits`` that the containers exceed, which makes the pod invalid.

    Requests add up, while each app container's limit counts alone (``validatePodResourceConsistency``).
    """
    bounds = declared(pod_spec, field)
    if not bounds:
        return {}

    if field == "requests":
        parts = [_total(pod_spec, field)]
    else:
        parts = [declared(container, field) for container in pod_spec.get("containers") or ()]
    return {
        name: bound
        for name, bound in bounds.items()
        if any(part.get(name, 0) > bound for part in parts)
    }


def is_best_effort(pod_spec: Mapping[str, Any]) -> bool:
    """Whether a pod has the QoS class BestEffort: no request or limit for CPU or memory is above 0.

    As ``ComputePodQOS`` in kubernetes/kubernetes.
    """
    for part in (pod_spec, *all_containers(pod_spec)):
        for field in ("requests", "limits"):
            values = declared(part, field)
            if values.get("cpu") or values.get("memory"):
                return False
    return True


def container_limit(pod_spec: Mapping[str, Any], container: Mapping[str, Any], name: str) -> Any:
    """The container's own limit, or else the pod-level limit, as written; None if neither is set."""
    own = written_quantities(container, "limits").get(name)
    return own or written_quantities(pod_spec, "limits").get(name)


def limit_in_force(pod: Mapping[str, Any], container: Mapping[str, Any], name: str) -> Fraction:
    """The limit of a running container; 0 if it has none. While a resize is pending, only its status has it."""
    for status in long_running_statuses(pod):
        if status["name"] == container["name"]:
            return _limit(status, name) or _limit(container, name)
    return _limit(container, name)


def shared_limit(pod: Mapping[str, Any], name: str) -> Fraction:
    """The pod-level limit in force, which all containers of a running pod share; 0 if it has none."""
    desired = _limit(pod["spec"], name)
    if not desired:
        return desired
    return _limit(pod.get("status") or {}, name) or desired


def _limit(parent: Mapping[str, Any], name: str) -> Fraction:
    return _parse(written_quantities(parent, "limits").get(name, "0"))


def show(resource: str, value: Fraction) -> str:
    """A quantity for messages: bytes have the largest binary suffix that is exact."""
    if value and any(part in resource for part in ("memory", "storage", "hugepages")):
        for power, suffix in ((4, "Ti"), (3, "Gi"), (2, "Mi"), (1, "Ki")):
            if value % 1024**power == 0:
                return f"{value // 1024**power}{suffix}"
    return quantity.format_quantity(value)


def _total(pod_spec: Mapping[str, Any], field: str) -> Amounts:
    """Returns the most that the containers of a pod request, or are limited to, at any one time.

    Sidecars and app containers run together, so they add up. Each other init container runs
    alone, except for the sidecars that started before it.
    """
    running: Amounts = {}
    peaks = []
    for container in pod_spec.get("initContainers") or ():
        if is_native_sidecar(container):
            add(running, declared(container, field))
        else:
            peaks.append(add(declared(container, field), running))

    for container in pod_spec.get("containers") or ():
        add(running, declared(container, field))

    for peak in peaks:
        running |= {name: max(value, running.get(name, value)) for name, value in peak.items()}
    return running
