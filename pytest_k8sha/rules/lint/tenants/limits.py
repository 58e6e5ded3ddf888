"""Finds quotas, LimitRanges and Pod Security labels that the API server rejects or does not enforce.

The conditions are those of ``ValidateResourceQuota`` and ``ValidateLimitRange`` in kubernetes/kubernetes,
pkg/apis/core/validation.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import combinations
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import labels_of, value_at
from pytest_k8sha.clusters.kube.quantity import is_quantity, parse
from pytest_k8sha.rules.lint.declarations import lint_rule
from pytest_k8sha.rules.lint.engine.finding import FieldPath, Rule
from pytest_k8sha.rules.tenancy.quota_scopes import scopes_of

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.rules.lint.containers.pods import Scope
    from pytest_k8sha.rules.workloads.objects import Object

NOT_ENFORCED = Rule(
    "LNT-080",
    "error",
    "A quota, limit or Pod Security label that does not take effect",
    "The API server rejects the object or never enforces it, so the namespace has no such limit.",
    "correct the field",
)

_OF_PODS = {"pods", *(f"{part}{name}" for part in ("", "requests.", "limits.") for name in ("cpu", "memory"))}
_OF_CLAIMS = {"persistentvolumeclaims", "requests.storage"}
_STANDARD = {
    *_OF_PODS,
    *_OF_CLAIMS,
    *(f"{part}ephemeral-storage" for part in ("", "requests.", "limits.")),
    *("configmaps", "replicationcontrollers", "resourcequotas", "secrets"),
    *("services", "services.loadbalancers", "services.nodeports"),
}
_HUGE_PAGES = ("hugepages-", "requests.hugepages-")
_IN_SCOPE = {
    **dict.fromkeys(
        ("Terminating", "NotTerminating", "NotBestEffort", "PriorityClass", "CrossNamespacePodAffinity"), _OF_PODS
    ),
    "BestEffort": {"pods"},
    "VolumeAttributesClass": _OF_CLAIMS,
}
"""The standard resources that a quota with each scope may limit."""

_ASCENDING = ("min", "defaultRequest", "default", "max")
_POD_SECURITY = "pod-security.kubernetes.io/"
_MODES, _LEVELS = ("enforce", "audit", "warn"), ("privileged", "baseline", "restricted")


def quota_mistakes(spec: Object, at: FieldPath) -> Iterator[Finding]:
    """Yields the mistakes in the spec of a ResourceQuota, which may be part of a custom resource."""
    names = [name for name in spec.get("hard") or {} if "/" not in name and "$" not in name]
    standard = [name for name in names if name in _STANDARD or name.startswith(_HUGE_PAGES)]
    for name in (name for name in names if name not in standard):
        remedy = "write a standard name such as requests.cpu, or count/RESOURCE.GROUP such as count/deployments.apps"
        message = f"a quota cannot limit {name}"
        yield NOT_ENFORCED.failed(f"unknown-resource:{name}", at / "hard" / name, message, remedy)
    for scope in dict.fromkeys(scope.name for scope in scopes_of(spec) if scope.name in _IN_SCOPE):
        if outside := [name for name in standard if name not in _IN_SCOPE[scope]]:
            yield NOT_ENFORCED.failed(
                f"resource-outside-scope:{scope}",
                at / ("scopes" if scope in (spec.get("scopes") or ()) else "scopeSelector"),
                f"the API server rejects the whole quota, because the scope {scope} does not apply to "
                f"{', '.join(outside)}",
                "move these resources to a ResourceQuota without scopes",
            )


@lint_rule(NOT_ENFORCED, kinds=[("", "ResourceQuota")])
def resource_quota(quota: Object, _: Scope) -> Iterator[Finding]:
    return quota_mistakes(quota.get("spec") or {}, FieldPath(quota, ("spec",)))


def limit_mistakes(spec: Object, at: FieldPath) -> Iterator[Finding]:
    """Yields the mistakes in the spec of a LimitRange, which may be part of a custom resource."""
    for index, item in enumerate(spec.get("limits") or []):
        location = at / "limits" / index
        fields = {
            key: {name: parse(value) for name, value in (item.get(key) or {}).items() if is_quantity(value)}
            for key in (*_ASCENDING, "maxLimitRequestRatio")
        }
        for key in ("default", "defaultRequest"):
            if item.get("type") == "Pod" and fields[key]:
                message = f"the API server rejects {key} for the type Pod"
                yield NOT_ENFORCED.failed("pod-default", location / key, message, "move it to the type Container")
        for low, high in combinations(_ASCENDING, 2):
            for name in sorted(fields[low].keys() & fields[high].keys()):
                if fields[low][name] > fields[high][name]:
                    message = f"the API server rejects it, because {low} of {name} is greater than {high}"
                    remedy = f"keep the order {' <= '.join(_ASCENDING)}"
                    yield NOT_ENFORCED.failed(f"limits-out-of-order:{name}", location / low / name, message, remedy)
        for name, ratio in fields["maxLimitRequestRatio"].items():
            limit, request = (fields["default"] or fields["max"]).get(name), fields["defaultRequest"].get(name)
            if item.get("type") == "Container" and limit and request and limit / request > ratio:
                yield NOT_ENFORCED.failed(
                    f"defaults-exceed-ratio:{name}",
                    location / "maxLimitRequestRatio" / name,
                    f"the default limit of {name} is {float(limit / request):g} times the default request, so each "
                    "container that gets both defaults is rejected",
                    "raise defaultRequest or the ratio, or lower default",
                )


@lint_rule(NOT_ENFORCED, kinds=[("", "LimitRange")])
def limit_range(limits: Object, _: Scope) -> Iterator[Finding]:
    return limit_mistakes(value_at(limits, "spec") or {}, FieldPath(limits, ("spec",)))


@lint_rule(NOT_ENFORCED, kinds=[("", "Namespace")])
def pod_security(namespace: Object, _: Scope) -> Iterator[Finding]:
    at = FieldPath(namespace, ("metadata", "labels"))
    labels = {key: value for key, value in labels_of(namespace).items() if key.startswith(_POD_SECURITY)}
    for key, value in labels.items():
        mode = key.removeprefix(_POD_SECURITY)
        if mode.removesuffix("-version") not in _MODES:
            remedy = f"use one of {', '.join(_MODES)}, optionally followed by -version"
        elif "$" in value:
            continue
        elif mode in _MODES:
            remedy = "" if value in _LEVELS else f"use one of {', '.join(_LEVELS)}"
        else:
            remedy = "" if re.fullmatch(r"latest|v1\.(0|[1-9]\d*)", value) else "use latest or a version such as v1.34"
        if remedy:
            message = f"the API server rejects the label {key}={value}"
            yield NOT_ENFORCED.failed(f"invalid-pod-security-label:{mode}", at / key, message, remedy)
    reporting = [key for key in (f"{_POD_SECURITY}warn", f"{_POD_SECURITY}audit") if labels.get(key) in _LEVELS[1:]]
    if reporting and f"{_POD_SECURITY}enforce" not in labels:
        message = "Pod Security only reports violations, unless the cluster enforces a default level"
        remedy = f"first correct the pods that it reports, then add the label {_POD_SECURITY}enforce"
        yield NOT_ENFORCED.failed("pod-security-not-enforced", at / reporting[0], message, remedy, "note")
