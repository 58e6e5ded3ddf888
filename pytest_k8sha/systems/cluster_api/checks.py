"""Checks the clusters that Cluster API manages. Read-only."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy.controls import ACCESS_CONTROL
from pytest_k8sha.core.kubernetes.conditions import is_condition_false, is_outdated
from pytest_k8sha.extension import Cause, Inconclusive, check, condition, value_at
from pytest_k8sha.lint.for_systems.guest_rules import FRAGILE, UNUSABLE, at, judge_objects
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.systems.cluster_api import GROUP, lint_rules

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Finding, Judge, Object, Scope
    from pytest_k8sha.lint.declarations import ObjectRules


def _available(cluster: Object, _: Scope) -> Iterator[Finding]:
    # v1beta2 has the condition Available, and v1beta1 has Ready.
    summary = condition(cluster, "Available") or condition(cluster, "Ready")
    if summary.get("status") != "True":
        message = f"it is not available: {summary.get('reason') or 'the condition is missing'}"
        yield UNUSABLE.failed(
            "not-ready", at(cluster, "status"), message, "run clusterctl describe cluster"
        )


def _machines_ready(obj: Object, _: Scope) -> Iterator[Finding]:
    ready = value_at(obj, "status.readyReplicas") or 0
    replicas = obj["spec"].get("replicas", 1)
    if ready < replicas:
        message = f"{ready} of {replicas} machines are ready"
        yield UNUSABLE.failed(
            "not-ready", at(obj, "status"), message, "read the conditions of its Machines"
        )


def _watched(workers: Object, scope: Scope) -> Iterator[Finding]:
    """Finds a MachineDeployment with machines that no MachineHealthCheck selects."""
    health_checks = scope.by_name(
        *lint_rules.HEALTH_CHECK, workers["metadata"]["namespace"]
    ).values()
    if workers["spec"].get("replicas") != 0 and not any(
        lint_rules.covers(entry, workers) for entry in health_checks
    ):
        message = "no MachineHealthCheck selects its machines, so a failed one is not replaced"
        yield FRAGILE.failed(
            "no-health-check", at(workers, "spec"), message, "add a MachineHealthCheck for them"
        )


def _repairing(health_check: Object, _: Scope) -> Iterator[Finding]:
    if is_condition_false(health_check, "RemediationAllowed"):
        message = "more machines are unhealthy than it allows, so it has stopped replacing them"
        remedy = "find the common cause, then delete the failed Machines"
        yield UNUSABLE.failed("not-ready:remediation", at(health_check, "status"), message, remedy)


def _observed(obj: Object, _: Scope) -> list[Finding]:
    """Raises `Inconclusive` if the status is of an earlier generation.

    It must be the last rule of a kind, so that it hides no mistake.
    """
    if is_outdated(obj):
        observed = obj["status"]["observedGeneration"]
        generation = obj["metadata"]["generation"]
        raise Inconclusive(f"its controller has reconciled generation {observed} of {generation}")
    return []


STATE: ObjectRules = {
    lint_rules.CLUSTER: [_available, _observed],
    lint_rules.CONTROL_PLANE: [_machines_ready, _observed],
    lint_rules.WORKERS: [_machines_ready, _watched, _observed],
    lint_rules.HEALTH_CHECK: [_repairing, _observed],
}


@check(
    "TEN-CPI-001",
    "Every cluster of Cluster API has its own control plane and data, and authorizes its users",
    severity="high",
    impact="observe",
    why="Clusters that share a control plane or an etcd prefix serve each other's Secrets.",
    remedy="Give each Cluster its own control plane, infrastructure and etcd.",
    controls=ACCESS_CONTROL,
    requires=[f"kind:clusters.{GROUP}"],
    causes=[
        Cause(
            "cluster-api-data-exposed",
            "exposed",
            "{object} {exposes|expose} the data of a guest cluster",
        )
    ],
)
def check_isolation(judge: Judge, cluster: ConnectedCluster) -> None:
    """The check fails if:

    - Clusters share a control plane, its endpoint, an infrastructure object or an etcd prefix;
    - an API server allows every request.
    """
    judge_objects(judge, cluster, lint_rules.ISOLATION)


@check(
    "AVL-CPI-001",
    "Every cluster of Cluster API is redundant and available, and its failed machines are replaced",
    severity="high",
    impact="observe",
    why="The loss of a single control plane machine loses the cluster, and failed workers stay until a user acts.",
    remedy="Run three control plane machines, and cover each MachineDeployment with a MachineHealthCheck.",
    controls=REDUNDANCY,
    requires=[f"kind:clusters.{GROUP}"],
    causes=[
        Cause(
            "cluster-api-not-resilient",
            "loss",
            "{object} will not recover from the loss of a machine",
        ),
        Cause("cluster-api-not-ready", "broken", "{object} {is|are} not ready", code="not-ready"),
    ],
)
def check_availability(judge: Judge, cluster: ConnectedCluster) -> None:
    """The check fails if:

    - a Cluster is not available;
    - it or one of its parts is paused;
    - machines are not ready;
    - a control plane has one machine;
    - a MachineDeployment has no MachineHealthCheck, or one that never repairs or has stopped
      repairing.

    A status of an earlier generation is inconclusive.
    """
    judge_objects(judge, cluster, lint_rules.AVAILABILITY, STATE)


CHECKS = [check_isolation, check_availability]
