"""Whether the ResourceQuotas of a namespace admit a new pod.

https://kubernetes.io/docs/concepts/policy/resource-quotas/
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from fractions import Fraction
from typing import Any, NamedTuple

from pytest_k8sha.core.kubernetes import pod_resources
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.pod_resources import written_quantities
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.quota_scopes import counts_pod

_COMPUTE = ("cpu", "memory")


class Rejection(NamedTuple):
    reason: str
    is_exceeded: bool
    """False if the pod lacks a request or a limit that the quota requires."""


def rejection(
    quotas: Iterable[Mapping[str, Any]],
    pod: Mapping[str, Any],
    removed: Iterable[Mapping[str, Any]] = (),
    added: Iterable[Mapping[str, Any]] = (),
) -> str:
    """Like `find_rejection`, but returns only the reason; empty if the quotas admit the pod."""
    found = find_rejection(quotas, pod, removed, added)
    return found.reason if found else ""


def find_rejection(
    quotas: Iterable[Mapping[str, Any]],
    pod: Mapping[str, Any],
    removed: Iterable[Mapping[str, Any]] = (),
    added: Iterable[Mapping[str, Any]] = (),
) -> Rejection | None:
    """Why the quotas would reject ``pod``; None if they admit it.

    ``removed`` and ``added`` are the pods of the namespace that were deleted and created since the status of the
    quotas was computed. The defaults of LimitRanges must already be applied to ``pod``.
    """
    matching = [quota for quota in quotas if counts_pod(quota, pod["spec"])]
    if not matching:
        return None

    needed = usage_of({"spec": pod["spec"]})
    changes = [
        (sign, other["spec"], usage_of(other))
        for sign, pods in ((-1, removed), (1, added))
        for other in pods
    ]
    for quota in matching:
        name = quota["metadata"]["name"]
        status = quota.get("status") or {}
        hard = pod_resources.amounts(status.get("hard"))
        used = pod_resources.amounts(status.get("used"))
        missing = missing_resource(hard, pod["spec"])
        if missing:
            return Rejection(f"ResourceQuota {name} requires {missing}", is_exceeded=False)

        counted = [(sign, usage) for sign, spec, usage in changes if counts_pod(quota, spec)]
        for resource in sorted(hard.keys() & needed.keys()):
            change = sum(sign * usage.get(resource, 0) for sign, usage in counted)
            in_use = max(used.get(resource, Fraction()) + change, Fraction())
            if needed[resource] and in_use + needed[resource] > hard[resource]:
                need, use, limit = (
                    pod_resources.show(resource, n)
                    for n in (needed[resource], in_use, hard[resource])
                )
                usage = f"the pod needs {need}, other pods use {use}"
                reason = f"ResourceQuota {name} limits {resource} to {limit}: {usage}"
                return Rejection(reason, is_exceeded=True)
    return None


def usage_of(pod: Mapping[str, Any]) -> pod_resources.Amounts:
    """Returns what a pod counts against a quota, by the resource names of ``spec.hard`` (``PodUsageFunc``)."""
    usage = {"count/pods": Fraction(1)}
    if is_terminated(pod):
        return usage

    usage["pods"] = Fraction(1)
    for name, value in pod_resources.requests(pod["spec"]).items():
        usage[f"requests.{name}"] = value
        # "cpu" is short for "requests.cpu". An extended resource has no such short form.
        if "/" not in name:
            usage[name] = value

    limits = pod_resources.limits(pod["spec"])
    return usage | {
        f"limits.{name}": limits[name]
        for name in (*_COMPUTE, "ephemeral-storage")
        if name in limits
    }


def missing_resource(hard: Iterable[str], spec: Mapping[str, Any]) -> str:
    """Describes a request or limit that the quota requires and a container lacks; empty if there is
    none.

    A quota on CPU or memory requires the value in each container, unless the pod has pod-level
    resources.
    """
    if written_quantities(spec, "requests"):
        return ""

    for resource in sorted(hard):
        field, _, name = resource.rpartition(".")
        if name in _COMPUTE and field in {"", "requests", "limits"}:
            for container in all_containers(spec):
                if name not in written_quantities(container, field or "requests"):
                    return f"{field or 'requests'}.{name}, which container {container.get('name')} does not set"
    return ""
