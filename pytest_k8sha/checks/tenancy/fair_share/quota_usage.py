"""Reports how much of each ResourceQuota is used, and what each tenant costs."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.fair_share import quota_keys
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.models.tenants.resource_usage import usage

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant
    from pytest_k8sha.plugin.options import Options


@check(
    "TEN-QUO-005",
    "No quota is nearly full",
    severity="medium",
    impact="observe",
    promises=["quota"],
    why="At 90 % the surge of a rolling update is refused, and the update hangs half-way.",
    remedy="Raise the quota or clean up; the report warns from 80 % (--k8sha-quota sets both thresholds).",
    controls=controls.CAPACITY,
    causes=[
        Cause("quota-nearly-full", "maintenance", "{object} {is|are} nearly full"),
        Cause(
            "quota-counts-nothing",
            "exposed",
            "{object} {has|have} a key that Kubernetes never counts",
            code=quota_keys.CODE,
        ),
    ],
    on_copy="configuration",
    tags=["quota-usage"],
)
def check_usage(
    cluster: Cluster, tenants: Sequence[Tenant], judge: Judge, k8sha_options: Options
) -> None:
    """A quota also fails if it names an extended resource, such as `nvidia.com/gpu`, without the prefix
    `requests.`. Kubernetes accepts such a key, and never counts it.

    The check warns at 80% of any quota, and fails at 90% (`--k8sha-quota 80,90`). The record has
    the usage of every quota, and with `--k8sha-prices` the cost of each tenant.
    """
    limits = k8sha_options.thresholds
    usages = usage.uses(cluster, tenants)

    ignored = {}
    for tenant in tenants:
        for namespace in tenant.namespaces:
            ignored.update(quota_keys.ignored_keys(cluster, namespace, limits.full))
    judge.add(ignored.values())

    if not (usages or ignored):
        judge.skipped("quotas", "no tenant has a ResourceQuota")

    for use in usages:
        if (use.namespace, use.quota, use.resource) in ignored:
            continue

        subject = f"{use.namespace}: {use.resource} of quota {use.quota}"
        ref = ObjectRef("ResourceQuota", use.quota, use.namespace)
        scoped = about(judge.within(use.namespace), ref, name=str(ref))
        if not use.counted:
            if usage.counts_unknown_kind(cluster, use.resource):
                scoped.skipped(subject, "the cluster has no such kind, and nothing to count")
            else:
                scoped.inconclusive(
                    subject, "status.used is missing: check that the controller manager counts it"
                )
            continue

        state = limits.state(use.share)
        if state == "full":
            scoped.failed(
                subject,
                seen=f"{use.percent} % used, at or above {float(limits.full * 100):g} %",
                title=f"{{object}} {{has|have}} {use.percent:g} % of {use.resource} in use",
                remedy=f"raise {use.resource} in the quota before the next rollout is refused",
                field="spec.hard",
                code=f"quota-nearly-full:{use.resource}",
            )
        else:
            scoped.passed(
                subject, f"{'warning: ' if state == 'warning' else ''}{use.percent} % used"
            )

        if state != "ok":
            judge.measure(f"usage {use.namespace} {use.quota} {use.resource}", use.percent, "%")

    judge.table(usage.QUOTAS, [use.row(limits) for use in usages])
    if k8sha_options.prices:
        judge.table(usage.COSTS, usage.bills(cluster, tenants, k8sha_options.prices))
