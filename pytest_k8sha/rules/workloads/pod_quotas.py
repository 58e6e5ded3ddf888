"""Whether the ResourceQuotas of a namespace admit a new pod.

https://kubernetes.io/docs/concepts/policy/resource-quotas/
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from fractions import Fraction
from typing import Any

from pytest_k8sha.clusters.kube.objects import is_terminated
from pytest_k8sha.rules.workloads import pod_resources

_COMPUTE = ("cpu", "memory")


def rejection(
    quotas: Iterable[Mapping[str, Any]],
    pod: Mapping[str, Any],
    removed: Iterable[Mapping[str, Any]] = (),
    added: Iterable[Mapping[str, Any]] = (),
) -> str:
    """Why the quotas would reject ``pod``; empty if they admit it.

    ``removed`` and ``added`` are the pods of the namespace that were deleted and created since the status of the
    quotas was computed. The defaults of LimitRanges must already be applied to ``pod``.
    """
    matching = [quota for quota in quotas if _in_scope(quota, pod["spec"])]
    if not matching:
        return ""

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
            return f"ResourceQuota {name} requires {missing}"

        counted = [(sign, usage) for sign, spec, usage in changes if _in_scope(quota, spec)]
        for resource in sorted(hard.keys() & needed.keys()):
            change = sum(sign * usage.get(resource, 0) for sign, usage in counted)
            in_use = max(used.get(resource, Fraction()) + change, Fraction())
            if needed[resource] and in_use + needed[resource] > hard[resource]:
                need, use, limit = (
                    pod_resources.show(resource, n)
                    for n in (needed[resource], in_use, hard[resource])
                )
                return f"ResourceQuota {name} limits {resource} to {limit}: the pod needs {need}, other pods use {use}"
    return ""


def _usage(pod: Mapping[str, Any]) -> pod_resources.Amounts:
    usage = {"count/pods": Fraction(1)}
    if is_terminated(pod):
        return usage

    usage["pods"] = Fraction(1)
    for name, value in pod_resources.requests(pod["spec"]).items():
        usage[f"requests.{name}"] = value
        if "/" not in name:
            usage[name] = value

    limits = pod_resources.limits(pod["spec"])
    return usage | {
        f"limits.{name}": limits[name]
        for name in (*_COMPUTE, "ephemeral-storage")
        if name in limits
    }


def _undeclared(hard: Iterable[str], spec: Mapping[str, Any]) -> str:
    """A quota on CPU or memory requires the value in each container, unless the pod has pod-level resources."""
    if pod_resources.declared(spec, "requests"):
        return ""

    for resource in sorted(hard):
        field, _, name = resource.rpartition(".")
        if name in _COMPUTE and field in {"", "requests", "limits"}:
            for container in pod_resources.containers(spec):
                if name not in pod_resources.declared(container, field or "requests"):
                    return f"{field or 'requests'}.{name}, which container {container.get('name')} does not set"
    return ""


def _in_scope(quota: Mapping[str, Any], spec: Mapping[str, Any]) -> bool:
    settings = quota.get("spec") or {}
    scopes = [{"scopeName": name, "operator": "Exists"} for name in settings.get("scopes") or ()]
    scopes += (settings.get("scopeSelector") or {}).get("matchExpressions") or ()
    return all(_matches(scope, spec) for scope in scopes)


def _matches(scope: Mapping[str, Any], spec: Mapping[str, Any]) -> bool:
    name: str = scope["scopeName"]
    if name in {"Terminating", "NotTerminating"}:
        return (spec.get("activeDeadlineSeconds") is not None) == (name == "Terminating")
    if name in {"BestEffort", "NotBestEffort"}:
        parts = [spec, *pod_resources.containers(spec)]
        values = (
            pod_resources.declared(part, field)
            for part in parts
            for field in ("requests", "limits")
        )
        return any(value.get(resource) for value in values for resource in _COMPUTE) != (
            name == "BestEffort"
        )

    if name == "PriorityClass":
        priority = spec.get("priorityClassName")
        listed = priority in (scope.get("values") or ())
        return {"In": listed, "NotIn": not listed, "Exists": bool(priority)}.get(
            scope["operator"], not priority
        )
    if name != "CrossNamespacePodAffinity":
        return False

    affinity = spec.get("affinity") or {}
    groups = (
        group
        for kind in ("podAffinity", "podAntiAffinity")
        for group in (affinity.get(kind) or {}).values()
    )
    terms = (term.get("podAffinityTerm", term) for group in groups for term in group or ())
    return any(
        term.get("namespaces") or term.get("namespaceSelector") is not None for term in terms
    )
