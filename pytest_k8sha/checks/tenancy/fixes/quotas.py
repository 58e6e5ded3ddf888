"""Adds the missing object counts to the quotas of a namespace. CPU, memory and storage are budgets, and get no fix."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.availability.workloads.fixes.spreading import REPLICAS
from pytest_k8sha.checks.tenancy.fair_share.quota_coverage import bounded
from pytest_k8sha.checks.tenancy.fixes import creators
from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.fix import Fix
from pytest_k8sha.core.kubernetes.autoscalers import scale_target
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.models.tenants.resource_usage.resource_limits import quotas

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.models.tenants.tenant import Tenant

NAME = "object-counts"
MINIMUM = {
    "pods": 50,
    "persistentvolumeclaims": 10,
    "services.loadbalancers": 0,
    "services.nodeports": 0,
}
"""The lowest limit that a fix sets. Load balancers and node ports stay closed to a namespace that uses none."""
HEADROOM = 3
"""A rollout can double the number of pods, and the quota must not be nearly full then."""
_COUNTED = (creators.PODS, creators.CLAIMS, creators.SERVICES)


def decision(cluster: ConnectedCluster, namespace: str) -> str:
    """Returns the remedy for a namespace in which a quota or a LimitRange could refuse objects that do not exist yet.
    Empty if today's workloads show all that it will need."""
    creator = creators.find(cluster, namespace, _COUNTED)
    if not (creator and creator.is_decisive):
        return ""

    return (
        f"decide how much the namespace may need, which today's usage does not show: {creator.reason}. A quota has no "
        "mode that only warns, so first measure the peak usage, and find the largest container and claim. Then create "
        "a LimitRange with default requests and limits that fit them, because a quota refuses new pods without those. "
        "Then create a ResourceQuota well above the peak, and alert on its usage"
    )


def add_counts(cluster: ConnectedCluster, tenant: Tenant, namespace: str) -> dict[str, Fix]:
    """Returns one fix for the counts that no quota limits, by the cause code of each finding that it resolves. A limit
    is that of the tenant's other namespaces if it is high enough. Where a `decision` is needed, there is no fix."""
    if "object" in tenant.promises and tenant.model:  # the Tenant object specifies the quota
        return {}

    try:
        existing = quotas(cluster, namespace)
        codes = {result.code for result in bounded(namespace, existing) if not result.is_passed}
        missing = [resource for resource in MINIMUM if f"missing-quota:{resource}" in codes]
        if not missing or any(quota.name == NAME for quota in existing):
            return {}

        if decision(cluster, namespace):
            return {}

        # The union of counters has the larger count of each.
        peak = _counts_at_largest_scale(cluster, namespace) | _current_counts(cluster, namespace)
        # Other fixes add replicas, and their rollouts must fit as well.
        deployments = cluster.snapshot.current("apps/v1", "Deployment", namespace)
        added = sum(max(0, REPLICAS - obj["spec"].get("replicas", 1)) for obj in deployments)
        after_other_fixes = Counter(pods=2 * (peak["pods"] + added))

        unscoped = []
        for other in tenant.namespaces:
            unscoped += [quota for quota in quotas(cluster, other) if not quota.scoped]
        objects = cluster.snapshot.current("v1", "ResourceQuota", namespace)
    except K8shaError:
        return {}

    hard = {}
    for resource in missing:
        elsewhere = [int(quota.hard[resource]) for quota in unscoped if resource in quota.hard]
        usual = max(elsewhere, default=MINIMUM[resource])
        hard[resource] = str(max(HEADROOM * peak[resource], after_other_fixes[resource], usual))

    manifest = {
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": {"name": NAME, "namespace": namespace},
        "spec": {"hard": hard},
    }
    like = objects[0] if objects else None
    limits = ", ".join(
        f"{resource} to {limit} (needed now: {peak[resource]})" for resource, limit in hard.items()
    )
    summary = f"Limit {limits} in namespace {namespace}; any more are refused."
    creator = creators.find(cluster, namespace, _COUNTED)
    assumption = (
        f"what is created later stays within the quota ({creator.reason})" if creator else ""
    )
    fix = Fix(summary, (changes.create(manifest, like),), assumption=assumption)

    resolved = [f"missing-quota:{resource}" for resource in missing]
    return dict.fromkeys(["missing:ResourceQuota", *resolved], fix)


def _counts_at_largest_scale(cluster: ConnectedCluster, namespace: str) -> Counter[str]:
    """Counts the pods and claims that the workloads of a namespace can ask for."""
    current = cluster.snapshot.current
    max_replicas = {}
    for autoscaler in current("autoscaling/v2", "HorizontalPodAutoscaler", namespace):
        target = scale_target(autoscaler)
        max_replicas[target.kind, target.name] = autoscaler["spec"]["maxReplicas"]

    counts: Counter[str] = Counter()
    for kind in ("Deployment", "StatefulSet"):
        for obj in current("apps/v1", kind, namespace):
            autoscaled = max_replicas.pop((kind, name_of(obj)), 0)
            replicas = max(obj["spec"].get("replicas", 1), autoscaled)
            counts += _counts_of(obj["spec"], replicas)

    for obj in current("apps/v1", "DaemonSet", namespace):
        counts += _counts_of(obj["spec"], value_at(obj, "status.desiredNumberScheduled") or 0)

    counts["pods"] += sum(max_replicas.values())  # the autoscalers of other kinds
    for cron_job in current("batch/v1", "CronJob", namespace):
        job = cron_job["spec"]["jobTemplate"]["spec"]
        counts += _counts_of(job, job.get("parallelism", 1))

    for job in current("batch/v1", "Job", namespace):
        if not owner_of(job):  # that of a CronJob is counted above
            counts += _counts_of(job["spec"], job["spec"].get("parallelism", 1))
    return counts


def _counts_of(spec: Mapping[str, Any], pods: int) -> Counter[str]:
    """Counts the pods of a workload, and the claims that are created for each of them."""
    volumes = value_at(spec, "template.spec.volumes") or ()
    ephemeral = sum("ephemeral" in volume for volume in volumes)
    claims = ephemeral + len(spec.get("volumeClaimTemplates") or ())
    return Counter(pods=pods, persistentvolumeclaims=pods * claims)


def _current_counts(cluster: ConnectedCluster, namespace: str) -> Counter[str]:
    current = cluster.snapshot.current
    counts: Counter[str] = Counter()
    for service in current("v1", "Service", namespace):
        spec = service["spec"]
        counts["services.loadbalancers"] += spec.get("type") == "LoadBalancer"
        counts["services.nodeports"] += sum("nodePort" in port for port in spec.get("ports") or ())

    counts["pods"] = sum(not is_terminated(pod) for pod in current("v1", "Pod", namespace))
    counts["persistentvolumeclaims"] = len(current("v1", "PersistentVolumeClaim", namespace))
    return counts
