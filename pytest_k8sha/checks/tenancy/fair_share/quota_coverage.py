"""Reports the shared resources that no quota limits, on a cluster and in manifests (TEN-QUO-003)."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy.fair_share.quota_remedies import QuotaRemedies
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.lint.manifest_rules.tenancy_rules import of_kind
from pytest_k8sha.models.tenants.resource_usage import resource_limits

if TYPE_CHECKING:
    from pytest_k8sha.lint.manifest_set import ManifestSet


BOUNDED = (
    "pods",
    "requests.cpu",
    "requests.memory",
    "limits.cpu",
    "limits.memory",
    "persistentvolumeclaims",
    "requests.storage",
    "services.loadbalancers",
    "services.nodeports",
)
"""The shared resources that one tenant can exhaust: node capacity, volumes, addresses and ports."""


def bounded(
    namespace: str, quotas: Sequence[resource_limits.Quota], remedies: QuotaRemedies | None = None
) -> Iterator[Finding]:
    """Checks that each exhaustible resource has a quota, or several that together count every pod."""
    for resource in BOUNDED:
        # The API server accepts any name after count/, but only counts object kinds.
        names = {resource} if "." in resource else {resource, f"count/{resource}"}
        bounding = [q for q in quotas if names & q.hard.keys()]
        uncounted_pods = resource_limits.unbounded(bounding, resource)
        by = f"by quota {', '.join(q.name for q in bounding)}"
        if not bounding:
            observation = "no quota bounds it"
        elif uncounted_pods:
            missed = str(uncounted_pods[0])
            if resource in {"persistentvolumeclaims", "requests.storage"}:
                missed = "every claim"
            observation = f"bounded only within a scope, {by}: not for {missed}"
        else:
            observation = f"bounded {by}"

        yield Finding.that(
            bool(bounding) and not uncounted_pods,
            f"{namespace}: {resource}",
            observation,
            about=ObjectRef.for_namespace(namespace),
            remedy=(remedies or QuotaRemedies()).add_quota(resource),
            name=f"Namespace {namespace}",
            code=f"missing-quota:{resource}",
            field="spec.hard",
        )


def quotas(applied: ManifestSet) -> Iterator[Finding]:
    """A namespace with a ResourceQuota limits every resource that it shares with other namespaces."""
    manifests = of_kind(applied, "", "ResourceQuota")
    by_namespace = grouped((m.namespace, resource_limits.quota_of(m.data)) for m in manifests)
    for namespace, written in by_namespace.items():
        if all(_is_for_system_pods(quota.classes) for quota in written):
            continue  # not a tenant: some clusters require this quota for an add-on's critical pods
        if all(_counts_only_other_groups(quota.hard) for quota in written):
            continue  # it comes with an add-on, and limits only the number of its objects

        unbounded = {}
        for result in bounded(namespace, written):
            if not result.is_passed:
                resource = result.subject.partition(": ")[2]
                unbounded[resource] = result.seen

        indexes = applied.inventory.indexes
        pods = {str(workload): workload.pod for workload in indexes.workloads[namespace]}
        yield Finding.that(
            not unbounded,
            ObjectRef("ResourceQuota", written[0].name, namespace),
            _describe_unbounded(unbounded),
            remedy=QuotaRemedies(pods, indexes.limits[namespace]).add_quota(*unbounded),
            field="spec.hard",
            code="unbounded-resources",
        )


def _is_for_system_pods(priority_classes: Collection[str] | None) -> bool:
    if not priority_classes:
        return False
    return all(name.startswith("system-") for name in priority_classes)


def _counts_only_other_groups(resources: Collection[str]) -> bool:
    """Whether a quota limits only numbers of objects outside the core group, such as ``count/caches.example.com``."""
    if not resources:
        return False
    return all(name.startswith("count/") and "." in name for name in resources)


def _describe_unbounded(reasons: dict[str, str]) -> str:
    """Lists the resources that are not limited, with those that have the same reason together."""
    if not reasons:
        return "all are limited"

    by_reason = grouped((reason, resource) for resource, reason in reasons.items())
    return "; ".join(f"{', '.join(names)}: {reason}" for reason, names in by_reason.items())
