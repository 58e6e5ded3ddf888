"""Whether the ResourceQuotas of a namespace admit a new pod.

https://kubernetes.io/docs/concepts/policy/resource-quotas/
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from fractions import Fraction
from typing import Any, NamedTuple

from pytest_k8sha.core.kubernetes import pod_resources
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.pod_status import is_terminated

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
    matching = [quota for quota in quotas if _in_scope(quota, pod["spec"])]
    if not matching:
        return None

    needed = _usage({"spec": pod["spec"]})
    changes = [
        (sign, other["spec"], _usage(other))
        for sign, pods in ((-1, removed), (1, added))
        for other in pods
    ]
    for quota in matching:
        name = quota["metadata"]["name"]
        status = quota.get("status") or {}
        hard = pod_resources.amounts(status.get("hard"))
        used = pod_resources.amounts(status.get("used"))
        missing = _undeclared(hard, pod["spec"])
        if missing:
            return Rejection(f"ResourceQuota {name} requires {missing}", is_exceeded=False)

        counted = [(sign, usage) for sign, spec, usage in changes if _in_scope(quota, spec)]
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


def _usage(pod: Mapping[str, Any]) -> pod_resources.Amounts:
    """Returns what a pod counts against a quota, by the resource names of ``spec.hard``."""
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


def _undeclared(hard: Iterable[str], spec: Mapping[str, Any]) -> str:
    """Describes a request or limit that the quota requires and a container lacks; empty if there is
    none.

    A quota on CPU or memory requires the value in each container, unless the pod has pod-level
    resources.
    """
    if pod_resources.declared(spec, "requests"):
        return ""

    for resource in sorted(hard):
        field, _, name = resource.rpartition(".")
        if name in _COMPUTE and field in {"", "requests", "limits"}:
            for container in all_containers(spec):
                if name not in pod_resources.declared(container, field or "requests"):
                    return f"{field or 'requests'}.{name}, which container {container.get('name')} does not set"
    return ""


def _in_scope(quota: Mapping[str, Any], spec: Mapping[str, Any]) -> bool:
    settings = quota.get("spec") or {}
    scopes = [{"scopeName": name, "operator": "Exists"} for name in settings.get("scopes") or ()]
    scopes += (settings.get("scopeSelector") or {}).get("matchExpressions") or ()
    return all(_matches(scope, spec) for scope in scopes)


def _matches(scope: Mapping[str, Any], spec: Mapping[str, Any]) -> bool:
    """Whether a pod spec meets one requirement of a quota's scope. Other scopes do not select pods."""
    match scope["scopeName"]:
        case "Terminating":
            return spec.get("activeDeadlineSeconds") is not None
        case "NotTerminating":
            return spec.get("activeDeadlineSeconds") is None
        case "BestEffort":
            return _is_best_effort(spec)
        case "NotBestEffort":
            return not _is_best_effort(spec)
        case "PriorityClass":
            return _matches_priority_class(scope, spec.get("priorityClassName"))
        case "CrossNamespacePodAffinity":
            return _has_cross_namespace_affinity(spec)
    return False


def _is_best_effort(spec: Mapping[str, Any]) -> bool:
    """Whether neither the pod nor a container has a request or a limit for CPU or memory."""
    for part in (spec, *all_containers(spec)):
        for field in ("requests", "limits"):
            amounts = pod_resources.declared(part, field)
            if any(amounts.get(resource) for resource in _COMPUTE):
                return False
    return True


def _matches_priority_class(scope: Mapping[str, Any], name: str | None) -> bool:
    values = scope.get("values") or ()
    match scope["operator"]:
        case "In":
            return name in values
        case "NotIn":
            return name not in values
        case "Exists":
            return bool(name)
    return not name  # DoesNotExist


def _has_cross_namespace_affinity(spec: Mapping[str, Any]) -> bool:
    affinity = spec.get("affinity") or {}
    entries: list[Mapping[str, Any]] = []
    for kind in ("podAffinity", "podAntiAffinity"):
        for required_or_preferred in (affinity.get(kind) or {}).values():
            entries.extend(required_or_preferred or ())

    for entry in entries:
        term = entry.get("podAffinityTerm", entry)  # a preferred term is wrapped, with its weight
        if term.get("namespaces") or term.get("namespaceSelector") is not None:
            return True
    return False
