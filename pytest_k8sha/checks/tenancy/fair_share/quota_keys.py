"""Finds the keys of a ResourceQuota that the API server accepts and never counts.

An extended resource, such as a GPU, is counted only with the prefix ``requests.``:
https://kubernetes.io/docs/concepts/policy/resource-quotas/#resource-quota-for-extended-resources
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes import pod_resources
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.tenants.resource_usage.resource_limits import Quota, quotas

if TYPE_CHECKING:
    from fractions import Fraction

    from pytest_k8sha.api.cluster import Cluster

CODE = "quota-counts-nothing"


def ignored_keys(
    cluster: Cluster, namespace: str, full: Fraction
) -> dict[tuple[str, str, str], Finding]:
    """Returns a finding for each such key in a namespace, by the namespace, the name of the quota, and the key.

    ``full`` is the share from which a quota counts as nearly full.
    """
    all_quotas = quotas(cluster, namespace)
    findings = {}
    for quota in all_quotas:
        for key in sorted(quota.hard.keys() - quota.used.keys()):
            if "/" not in key or key.startswith(("requests.", "count/")):
                continue

            finding = _judge_key(cluster, namespace, quota, key, all_quotas, full)
            if finding is not None:
                findings[namespace, quota.name, key] = finding
    return findings


def _judge_key(
    cluster: Cluster,
    namespace: str,
    quota: Quota,
    key: str,
    all_quotas: list[Quota],
    full: Fraction,
) -> Finding | None:
    """Returns None unless a pod or a node shows that the key names an extended resource."""
    resource = key.removeprefix("limits.")
    subject = f"{namespace}: {key} of quota {quota.name}"
    ref = ObjectRef("ResourceQuota", quota.name, namespace)
    try:
        requests = _requests_of_pods(cluster, namespace, resource)
        requested = sum(requests)
        if not (requested or _is_offered(cluster, resource)):
            return None
    except K8shaError as error:
        return Finding.inconclusive(
            subject, f"it is not counted, for an unknown reason: {error}", about=ref
        )

    counted_key = f"requests.{resource}"
    if any(
        counted_key in other.hard and (other is quota or not other.scoped) for other in all_quotas
    ):
        return Finding.not_applicable(
            subject, f"it is ignored, and {counted_key} applies", about=ref
        )

    limit = quota.hard[key]
    remedy = f"rename the key {key} to {counted_key} in spec.hard"
    # One more pod must fit, and the quota must not be nearly full at once.
    needed = max(requested + max(requests, default=0), requested // full + 1)
    if requested and needed > limit:
        remedy = (
            f"first raise the limit to at least {needed}, or reduce the requests well below the limit, because a "
            f"rolling update needs room; then {remedy}"
        )

    return Finding.failed(
        subject,
        f"the key {key} is never counted; its limit is {limit}, and the pods request {requested}",
        title=f"{{object}} {{does|do}} not limit {resource}: Kubernetes counts only the key {counted_key}",
        remedy=remedy,
        name=str(ref),
        about=ref,
        field="spec.hard",
        code=f"{CODE}:{key}",
    )


def _requests_of_pods(cluster: Cluster, namespace: str, resource: str) -> list[int]:
    pods = cluster.snapshot.current("v1", "Pod", namespace)
    requests = [pod_resources.requests(pod["spec"]) for pod in pods if not is_terminated(pod)]
    return [int(amounts.get(resource, 0)) for amounts in requests]


def _is_offered(cluster: Cluster, resource: str) -> bool:
    nodes = cluster.snapshot.current("v1", "Node")
    return any(resource in (value_at(node, "status.allocatable") or {}) for node in nodes)
