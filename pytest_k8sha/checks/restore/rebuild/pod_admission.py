"""Whether admission control would accept the pod of a recovery."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import Object, value_at
from pytest_k8sha.models.restarts.lookup import Lookup
from pytest_k8sha.models.restarts.next_pods import NextPod
from pytest_k8sha.models.workloads.model import Workload

if TYPE_CHECKING:
    from pytest_k8sha.checks.restore.rebuild.support import RecoveryPod
    from pytest_k8sha.models.restarts.admission import Admission


def findings(admission: Admission, pod: RecoveryPod) -> Iterator[Finding]:
    """Judges a pod by Pod Security, LimitRanges, ResourceQuotas and ValidatingAdmissionPolicies."""
    namespace = pod.subject.namespace
    if not admission.lookup.find("Namespace", namespace):
        yield Finding.skipped(pod.subject, f"the labels of namespace {namespace} are not known")
        admission = _without_labels(admission, namespace)

    rules = _in_empty_namespace(admission, namespace)
    next_pod = _next_pod(rules, pod, pod.template)
    results = [*rules.built_in(next_pod), *rules.configured(next_pod)]
    if all(result.is_passed for result in results):
        yield Finding.passed(pod.subject, f"no admission rule rejects {pod.name}")
        return

    rejections = [result for result in results if result.is_failed]
    if not rejections:
        reason = f"a webhook or policy that applies to {pod.name} cannot be evaluated"
        yield Finding.skipped(pod.subject, reason)
        return

    shared = _rejections_of_running_pod(rules, pod)
    for rejection in rejections:
        if rejection.code in shared:
            reason = (
                f"a rule rejects both {pod.name} and a running pod; see AVL-STA-004 and AVL-STA-005"
            )
            yield Finding.skipped(pod.subject, reason)
        else:
            yield _rejected(pod, rejection, admission.mutators(next_pod))


def _rejected(pod: RecoveryPod, rejection: Finding, mutators: list[str]) -> Finding:
    is_policy = rejection.code.startswith("denied:")
    doubt = pod.doubt
    if mutators:
        doubt = f"{' or '.join(mutators)} may change the pod"
    elif is_policy and pod.has_default_image:
        doubt = "the pod was assumed to have the default image"

    seen = f"{pod.name} would not start: {rejection.seen}"
    remedy = f"set values that the rule allows in {pod.settings}"
    if is_policy:
        remedy += ", or exempt this pod from the policy"
    return Finding.failed(
        pod.subject,
        f"{seen}. However, {doubt}" if doubt else seen,
        remedy=remedy,
        code=f"pod-rejected:{rejection.code}",
        suggestion=bool(doubt),
    )


def _rejections_of_running_pod(rules: Admission, pod: RecoveryPod) -> set[str]:
    """Returns the codes of the rules that a running counterpart violates too, and from which it may be exempt."""
    if not pod.counterpart or "status" not in pod.counterpart:
        return set()

    running = _next_pod(rules, pod, pod.counterpart)
    results = [*rules.built_in(running), *rules.configured(running)]
    return {result.code for result in results if result.is_failed}


def _in_empty_namespace(admission: Admission, namespace: str) -> Admission:
    """Returns the rules with unused quotas, as after a rebuild, and without mutation, which `_rejected` considers."""

    def list_kind(_: str, kind: str) -> list[Object]:
        if kind.startswith("Mutating"):
            return []

        lookup = admission.lookup
        objects = [*lookup.by_name(kind).values(), *lookup.by_name(kind, namespace).values()]
        return list(map(_unused, objects)) if kind == "ResourceQuota" else objects

    # The model of the pod lacks fields that the API server requires, so a dry run would decide nothing.
    return replace(admission, lookup=Lookup(list_kind), dry_run=None)


def _without_labels(admission: Admission, namespace: str) -> Admission:
    """Returns the rules of a namespace that the manifests do not define: only its LimitRanges and quotas."""

    def list_kind(_: str, kind: str) -> list[Object]:
        if kind == "Namespace":
            return [{"metadata": {"name": namespace}}]
        return list(admission.lookup.by_name(kind, namespace).values())

    return replace(admission, lookup=Lookup(list_kind))


def _unused(quota: Object) -> Object:
    hard = value_at(quota, "spec.hard") or {}
    return {**quota, "status": {"hard": hard, "used": dict.fromkeys(hard, "0")}}


def _next_pod(rules: Admission, pod: RecoveryPod, template: Object) -> NextPod:
    metadata = {"name": pod.subject.name, "namespace": pod.subject.namespace}
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata}
    workload = Workload({**job, "spec": {"template": template}})
    limit_ranges = rules.lookup.by_name("LimitRange", pod.subject.namespace)
    return NextPod(workload, template, None, [], list(limit_ranges.values()))
