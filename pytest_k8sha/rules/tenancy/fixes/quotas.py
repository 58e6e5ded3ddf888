"""Adds the missing object counts to the quotas of a namespace. CPU, memory and storage are budgets, and get no fix."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.clusters.kube.objects import is_terminated, name_of
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.fix import Fix
from pytest_k8sha.rules.tenancy.resource_limits import bounded, quotas

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.rules.tenancy.tenant import Tenant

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


def add_counts(cluster: Cluster, tenant: Tenant, namespace: str) -> dict[str, Fix]:
    """Returns one fix for the counts that no quota limits, by the cause code of each finding that it resolves. A limit
    is that of the tenant's other namespaces if it is high enough."""
    if "object" in tenant.promises and tenant.model:  # the Tenant object specifies the quota
        return {}

    try:
        existing = quotas(cluster, namespace)
        codes = {result.code for result in bounded(namespace, existing) if not result.is_passed}
        missing = [resource for resource in MINIMUM if f"missing-quota:{resource}" in codes]
        if not missing or any(quota.name == NAME for quota in existing):
            return {}

        peak = _peak(cluster, namespace)
        unscoped = [
            q for other in tenant.namespaces for q in quotas(cluster, other) if not q.scoped
        ]
        like = next(iter(cluster.snapshot.current("v1", "ResourceQuota", namespace)), None)
    except K8shaError:
        return {}

    hard = {}
    for resource in missing:
        elsewhere = [int(quota.hard[resource]) for quota in unscoped if resource in quota.hard]
        hard[resource] = str(
            max(HEADROOM * peak[resource], max(elsewhere, default=MINIMUM[resource]))
        )

    metadata = {"name": NAME, "namespace": namespace}
    manifest = {
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": metadata,
        "spec": {"hard": hard},
    }
    limits = ", ".join(
        f"{resource} to {limit} (needed now: {peak[resource]})" for resource, limit in hard.items()
    )
    fix = Fix(
        f"Limit {limits} in namespace {namespace}; any more are refused.",
        (changes.create(manifest, like),),
    )
    return dict.fromkeys(
        ["missing:ResourceQuota", *(f"missing-quota:{resource}" for resource in missing)], fix
    )


def _peak(cluster: Cluster, namespace: str) -> Counter[str]:
    """Counts the objects that the namespace has, or that its workloads have at their largest scale."""
    current = cluster.snapshot.current
    scales = {
        (hpa["spec"]["scaleTargetRef"]["kind"], hpa["spec"]["scaleTargetRef"]["name"]): hpa["spec"][
            "maxReplicas"
        ]
        for hpa in current("autoscaling/v2", "HorizontalPodAutoscaler", namespace)
    }
    desired: Counter[str] = Counter()
    for kind in ("Deployment", "StatefulSet"):
        for obj in current("apps/v1", kind, namespace):
            replicas = max(obj["spec"].get("replicas", 1), scales.pop((kind, name_of(obj)), 0))
            desired["pods"] += replicas
            desired["persistentvolumeclaims"] += replicas * len(
                obj["spec"].get("volumeClaimTemplates") or ()
            )

    desired["pods"] += sum(scales.values())
    jobs = [
        cron["spec"]["jobTemplate"]["spec"] for cron in current("batch/v1", "CronJob", namespace)
    ]
    desired["pods"] += sum(job.get("parallelism", 1) for job in jobs)
    services = [service["spec"] for service in current("v1", "Service", namespace)]
    existing = {
        "pods": sum(not is_terminated(pod) for pod in current("v1", "Pod", namespace)),
        "persistentvolumeclaims": len(current("v1", "PersistentVolumeClaim", namespace)),
        "services.loadbalancers": sum(spec.get("type") == "LoadBalancer" for spec in services),
        "services.nodeports": sum(
            "nodePort" in port for spec in services for port in spec.get("ports") or ()
        ),
    }
    return desired | Counter(existing)
