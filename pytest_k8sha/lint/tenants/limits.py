"""Finds quotas, LimitRanges and Pod Security labels that the API server rejects or ignores, and the pods they reject.

The conditions are those of ``ValidateResourceQuota`` and ``ValidateLimitRange`` in kubernetes/kubernetes,
pkg/apis/core/validation.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from itertools import combinations
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes import default_classes, pod_quotas
from pytest_k8sha.core.kubernetes.objects import labels_of, value_at
from pytest_k8sha.core.kubernetes.quantity import is_quantity, parse
from pytest_k8sha.core.kubernetes.quota_scopes import scopes_of
from pytest_k8sha.core.kubernetes.versions import pod_security_minor
from pytest_k8sha.lint.declarations import lint_rule
from pytest_k8sha.lint.engine.finding import FieldPath, Rule
from pytest_k8sha.models.restarts import next_pods, resource_bounds
from pytest_k8sha.models.restarts.pod_security import violations
from pytest_k8sha.models.workloads.workload import Workload

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.lint.containers.pods import Pod, Scope
    from pytest_k8sha.lint.sources.manifest import Manifest
    from pytest_k8sha.lint.whole_set import WholeSet

NOT_ENFORCED = Rule(
    "LNT-080",
    "error",
    "A quota, limit or Pod Security label that does not take effect",
    "The API server rejects the object or never enforces it, so the namespace has no such limit. Examples are a "
    "ResourceQuota with a scope and `services`, a LimitRange whose values are out of order or whose defaults exceed "
    "its ratio, and a Pod Security label that is invalid or only warns.",
    "correct the field",
)
REJECTED = Rule(
    "LNT-111",
    "error",
    "A pod that a ResourceQuota, a LimitRange, Pod Security, an admission policy or the kubelet rejects",
    "The API server accepts the workload, but none of its pods starts. The rule compares one pod with a quota, not "
    "all replicas.",
    "change the pod template, after testing that the program runs that way, or relax the restriction",
)

_OF_PODS = {
    "pods",
    *(f"{part}{name}" for part in ("", "requests.", "limits.") for name in ("cpu", "memory")),
}
_OF_CLAIMS = {"persistentvolumeclaims", "requests.storage"}
_STANDARD = {
    *_OF_PODS,
    *_OF_CLAIMS,
    *(f"{part}ephemeral-storage" for part in ("", "requests.", "limits.")),
    "configmaps",
    "replicationcontrollers",
    "resourcequotas",
    "secrets",
    "services",
    "services.loadbalancers",
    "services.nodeports",
}
_HUGE_PAGES = ("hugepages-", "requests.hugepages-")
_POD_SCOPES = (
    "Terminating",
    "NotTerminating",
    "NotBestEffort",
    "PriorityClass",
    "CrossNamespacePodAffinity",
)
_IN_SCOPE = {
    **dict.fromkeys(_POD_SCOPES, _OF_PODS),
    "BestEffort": {"pods"},
    "VolumeAttributesClass": _OF_CLAIMS,
}
"""The standard resources that a quota with each scope may limit."""

_ASCENDING = ("min", "defaultRequest", "default", "max")
_POD_SECURITY = "pod-security.kubernetes.io/"
_MODES = ("enforce", "audit", "warn")
_LEVELS = ("privileged", "baseline", "restricted")


def quota_mistakes(spec: Object, at: FieldPath) -> Iterator[Finding]:
    """Yields the mistakes in the spec of a ResourceQuota, which may be part of a custom resource."""
    standard = []
    for name in spec.get("hard") or {}:
        if "/" in name or "$" in name:
            continue  # a qualified name, or a variable
        if name in _STANDARD or name.startswith(_HUGE_PAGES):
            standard.append(name)
            continue

        message = f"a quota cannot limit {name}"
        remedy = "write a standard name such as requests.cpu, or count/RESOURCE.GROUP such as count/deployments.apps"
        yield NOT_ENFORCED.failed(f"unknown-resource:{name}", at / "hard" / name, message, remedy)

    yield from _outside_scopes(spec, standard, at)


def _outside_scopes(spec: Object, resources: list[str], at: FieldPath) -> Iterator[Finding]:
    """Reports each scope of a quota that does not apply to all of its resources."""
    scopes = [scope.name for scope in scopes_of(spec) if scope.name in _IN_SCOPE]
    for scope in dict.fromkeys(scopes):
        outside = [name for name in resources if name not in _IN_SCOPE[scope]]
        if outside:
            field = "scopes" if scope in (spec.get("scopes") or ()) else "scopeSelector"
            cause = f"the scope {scope} does not apply to {', '.join(outside)}"
            message = f"the API server rejects the whole quota, because {cause}"
            remedy = "move these resources to a ResourceQuota without scopes"
            yield NOT_ENFORCED.failed(
                f"resource-outside-scope:{scope}", at / field, message, remedy
            )


@lint_rule(NOT_ENFORCED, kinds=[("", "ResourceQuota")])
def resource_quota(quota: Object, _: Scope) -> Iterator[Finding]:
    return quota_mistakes(quota.get("spec") or {}, FieldPath(quota, ("spec",)))


def limit_mistakes(spec: Object, at: FieldPath) -> Iterator[Finding]:
    """Yields the mistakes in the spec of a LimitRange, which may be part of a custom resource."""
    for index, item in enumerate(spec.get("limits") or []):
        location = at / "limits" / index
        fields = {key: _quantities(item.get(key)) for key in (*_ASCENDING, "maxLimitRequestRatio")}

        for key in ("default", "defaultRequest"):
            if item.get("type") == "Pod" and fields[key]:
                message = f"the API server rejects {key} for the type Pod"
                remedy = "move it to the type Container"
                yield NOT_ENFORCED.failed("pod-default", location / key, message, remedy)

        yield from _limits_out_of_order(fields, location)
        if item.get("type") == "Container":
            yield from _defaults_above_ratio(fields, location)


def _quantities(resources: Object | None) -> dict[str, Any]:
    """Parses the amount of each resource. Leaves out what is no quantity, such as a variable."""
    return {name: parse(value) for name, value in (resources or {}).items() if is_quantity(value)}


def _limits_out_of_order(fields: Object, at: FieldPath) -> Iterator[Finding]:
    """Reports the amounts of a LimitRange that violate min <= defaultRequest <= default <= max."""
    for low, high in combinations(_ASCENDING, 2):
        for name in sorted(fields[low].keys() & fields[high].keys()):
            if fields[low][name] > fields[high][name]:
                code = f"limits-out-of-order:{name}"
                message = (
                    f"the API server rejects it, because {low} of {name} is greater than {high}"
                )
                remedy = f"keep the order {' <= '.join(_ASCENDING)}"
                yield NOT_ENFORCED.failed(code, at / low / name, message, remedy)


def _defaults_above_ratio(fields: Object, at: FieldPath) -> Iterator[Finding]:
    """Reports defaults that exceed the ``maxLimitRequestRatio`` of their own LimitRange."""
    for name, ratio in fields["maxLimitRequestRatio"].items():
        limit = (fields["default"] or fields["max"]).get(name)
        request = fields["defaultRequest"].get(name)
        if limit and request and limit / request > ratio:
            code = f"defaults-exceed-ratio:{name}"
            message = (
                f"the default limit of {name} is {float(limit / request):g} times the default request, so "
                "each container that gets both defaults is rejected"
            )
            remedy = "raise defaultRequest or the ratio, or lower default"
            yield NOT_ENFORCED.failed(code, at / "maxLimitRequestRatio" / name, message, remedy)


@lint_rule(NOT_ENFORCED, kinds=[("", "LimitRange")])
def limit_range(limits: Object, _: Scope) -> Iterator[Finding]:
    return limit_mistakes(value_at(limits, "spec") or {}, FieldPath(limits, ("spec",)))


@lint_rule(NOT_ENFORCED, kinds=[("", "Namespace")])
def pod_security(namespace: Object, _: Scope) -> Iterator[Finding]:
    """Reports invalid Pod Security labels, and a namespace that has a level to report but none to enforce."""
    at = FieldPath(namespace, ("metadata", "labels"))
    labels = {
        key: value for key, value in labels_of(namespace).items() if key.startswith(_POD_SECURITY)
    }
    for key, value in labels.items():
        mode = key.removeprefix(_POD_SECURITY)
        if mode.removesuffix("-version") not in _MODES:
            remedy = f"use one of {', '.join(_MODES)}, optionally followed by -version"
        elif "$" in value:
            continue
        elif mode in _MODES:
            remedy = "" if value in _LEVELS else f"use one of {', '.join(_LEVELS)}"
        else:
            remedy = (
                ""
                if re.fullmatch(r"latest|v1\.(0|[1-9]\d*)", value)
                else "use latest or a version such as v1.34"
            )

        if remedy:
            message = f"the API server rejects the label {key}={value}"
            yield NOT_ENFORCED.failed(
                f"invalid-pod-security-label:{mode}", at / key, message, remedy
            )

    reporting = [
        key
        for key in (f"{_POD_SECURITY}warn", f"{_POD_SECURITY}audit")
        if labels.get(key) in _LEVELS[1:]
    ]
    if reporting and f"{_POD_SECURITY}enforce" not in labels:
        message = (
            "Pod Security only reports violations, unless the cluster enforces a default level"
        )
        remedy = (
            f"first correct the pods that it reports, then add the label {_POD_SECURITY}enforce"
        )
        yield NOT_ENFORCED.failed(
            "pod-security-not-enforced", at / reporting[0], message, remedy, "note"
        )


@lint_rule(
    REJECTED, manifests="pod templates, with their Namespace and its ResourceQuotas and LimitRanges"
)
def refused_pods(whole_set: WholeSet) -> Iterator[Finding]:
    """Reports the pods that their namespace's Pod Security level, LimitRanges or ResourceQuotas reject.

    It is a warning if something may change the pod, or if the two objects may go to different namespaces.
    """
    applied = whole_set.applied
    scope = whole_set.scope
    manifests = {id(manifest.data): manifest for manifest in applied.manifests}
    is_final = applied.complete and not any(_may_mutate_pods(each) for each in applied.manifests)
    with_limit_range = {
        obj["metadata"].get("namespace") for obj in scope.anywhere("", "LimitRange")
    }

    for pod in scope.pods:
        is_hook = "helm.sh/hook" in str(pod.owner["metadata"])
        if not pod.replicas or not pod.containers or is_hook:
            continue

        namespace = scope.by_name("", "Namespace").get(pod.namespace)
        limits = list(scope.by_name("", "LimitRange", pod.namespace).values())
        quotas = list(scope.by_name("", "ResourceQuota", pod.namespace).values())
        # A LimitRange among the files that are linted separately may give the pod its defaults.
        has_all_defaults = bool(limits) or pod.namespace not in with_limit_range

        for obj in (namespace, *limits, *quotas):
            reason = _why_rejected(pod, obj, limits) if obj else ""
            if not reason:
                continue

            other = manifests[id(obj)]
            is_together = _share_namespace(manifests[id(pod.owner)], other)
            is_proved = is_final and is_together and has_all_defaults
            yield REJECTED.failed(
                f"rejected-by:{other.kind}/{other.name}",
                pod.location / "spec",
                f"its pods are rejected: {reason}",
                severity=None if is_proved else "warning",
            )


def _may_mutate_pods(manifest: Manifest) -> bool:
    """Whether an object may be an admission webhook or a policy that changes pods."""
    if "Mutating" not in manifest.kind and "Policy" not in manifest.kind:
        return False

    text = str(manifest.data)
    return "mutat" in text.lower() and bool(re.search("'(pods|Pod)'", text))


def _why_rejected(pod: Pod, obj: Object, limits: list[Object]) -> str:
    """Returns why an object rejects a pod that has the defaults of the LimitRanges; empty if it does not."""
    template = value_at(pod.owner, ".".join(map(str, pod.location.path))) or pod.owner
    with suppress(UsageError):  # a variable, or a quantity that LNT-002 reports
        spec = next_pods.NextPod(Workload(pod.owner), template, None, [], limits).spec
        return _rejection(obj, {**template, "spec": spec | _runtime_class_fields(pod)})
    return ""


def _runtime_class_fields(pod: Pod) -> Object:
    """Returns what a RuntimeClass in the manifests adds to a pod, such as the overhead that a quota counts."""
    classes = pod.scope.by_name("node.k8s.io", "RuntimeClass")
    runtime_class = classes.get(pod.spec.get("runtimeClassName") or "")
    if not runtime_class:
        return {}
    return default_classes.runtime_class_fields(runtime_class, pod.spec)


def _share_namespace(workload: Manifest, other: Manifest) -> bool:
    """Whether two objects certainly go to one namespace: both name it, or their files are in one folder."""

    def names_namespace(manifest: Manifest) -> bool:
        _, has_field = manifest.node("metadata.namespace")
        return has_field or (manifest.group, manifest.kind) == ("", "Namespace")

    if names_namespace(workload) and names_namespace(other):
        return True
    return workload.path.rpartition("/")[0] == other.path.rpartition("/")[0]


def _rejection(obj: Object, pod: Object) -> str:
    """Returns why a ResourceQuota, a LimitRange or a Namespace rejects a pod; empty if it does not."""
    if obj["kind"] == "ResourceQuota":
        return pod_quotas.rejection([{**obj, "status": obj.get("spec")}], pod)
    if obj["kind"] == "Namespace":
        return _pod_security_rejection(obj, pod)

    unmet = "; ".join(resource_bounds.violations(obj, pod["spec"]))
    if not unmet:
        return ""
    return f"under LimitRange {obj['metadata']['name']}, {unmet}"


def _pod_security_rejection(namespace: Object, pod: Object) -> str:
    labels = labels_of(namespace)
    level = labels.get(f"{_POD_SECURITY}enforce", "")
    version = labels.get(f"{_POD_SECURITY}enforce-version", "")

    # Without a version, the label follows the server's, so the pod must violate an old and the newest standard.
    pinned = pod_security_minor(version)
    minors = [25, 999] if pinned is None else [pinned]
    enforced = level if level in _LEVELS else "privileged"
    by_version = [violations(pod, enforced, minor) for minor in minors]
    if not all(by_version):
        return ""

    return f"under the namespace's Pod Security level {level}, {'; '.join(by_version[-1])}"
