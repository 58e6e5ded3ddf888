"""Checks the objects on the control plane of Karmada. Read-only."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.disaster_recovery.multicluster.propagation import CHANGE_CONTROLS
from pytest_k8sha.extension import Cause, Problem, check, name_of, selects, value_at
from pytest_k8sha.rules.workloads.results import require
from pytest_k8sha.rules.workloads.scheduler.taints import admits
from pytest_k8sha.suites.failover.federation_objects import (
    NoStatus,
    Skipped,
    judge_objects,
    scope_of,
    unmet,
)
from pytest_k8sha.systems.karmada.failover import REMEDY
from pytest_k8sha.systems.karmada.lint_rules import (
    POLICY,
    PROPAGATION,
    RULES,
    is_divided,
    named_clusters,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import Cluster, Judge, Object, Scope

REQUIRES = [f"kind:propagationpolicies.{POLICY}"]
_HAVE_HEALTH = {"Deployment", "StatefulSet", "DaemonSet"}
"""Other kinds may have no health interpreter. Before Karmada 1.12, their health then stays Unknown."""

_check = partial(check, impact="observe", controls=CHANGE_CONTROLS, requires=REQUIRES)


def _member(member: Object, _: Scope) -> Iterator[Problem]:
    yield from unmet(
        member,
        "Ready",
        remedy="check the cluster's API server, and its credentials or its karmada-agent",
    )


def _binding(binding: Object, _: Scope) -> Iterator[Problem]:
    """The binding of a dependency has no placement: it follows the workloads that require it."""
    spec = binding["spec"]
    states = value_at(binding, "status.aggregatedStatus") or []
    remedy = "make the placement of its policy select a ready cluster with room"
    if spec.get("placement") and (problems := list(unmet(binding, "Scheduled", remedy=remedy))):
        yield from problems
    elif value_at(spec, "suspension.dispatching") or value_at(
        spec, "suspension.dispatchingOnClusters"
    ):
        yield Problem(
            "its dispatching is suspended",
            "suspended",
            remedy="remove spec.suspension from its policy",
        )
    elif failed := [
        s["clusterName"] for s in states if not s.get("applied") and s.get("appliedMessage")
    ]:
        yield Problem(f"it could not be applied in {', '.join(failed)}", "not-applied")
    elif unhealthy := [
        state["clusterName"] for state in states if state.get("health") == "Unhealthy"
    ]:
        yield Problem(
            f"it is unhealthy in {', '.join(unhealthy)}",
            "unhealthy",
            remedy="check the workload there",
        )
    elif spec.get("clusters") or spec.get("requiredBy"):
        yield from unmet(binding, "FullyApplied")
    elif not spec.get("placement"):
        raise NoStatus("it has neither a placement nor a workload that requires it")

    observed = value_at(binding, "status.schedulerObservedGeneration") or 0
    if spec.get("placement") and 0 < observed < binding["metadata"].get("generation", 0):
        raise NoStatus("the scheduler has not confirmed its latest change")

    unknown = [
        s["clusterName"]
        for s in states
        if s.get("applied") and s.get("health", "Unknown") == "Unknown"
    ]
    if unknown:
        outcome = NoStatus if value_at(spec, "resource.kind") in _HAVE_HEALTH else Skipped
        raise outcome(
            f"it is applied, but Karmada does not know its health in {', '.join(unknown)}"
        )


def _tolerates_forever(policy: Object, taint: Object) -> bool:
    """The first toleration that matches a NoExecute taint decides."""
    cluster = {"spec": {"taints": [{**taint, "effect": "NoExecute"}]}}
    for toleration in value_at(policy, "spec.placement.clusterTolerations") or []:
        if admits(cluster, [toleration]):
            return toleration.get("tolerationSeconds") is None
    return False


def _taints_when_lost(spec: Object, name: str, member: Object | None) -> bool:
    """Whether a ClusterTaintPolicy is known to apply to a lost member. In Pull mode, its Ready becomes Unknown."""
    target = spec.get("targetClusters") or {}
    status = "Unknown" if value_at(member, "spec.syncMode") == "Pull" else "False"
    return (
        name in (target.get("clusterNames") or [name])
        and name not in (target.get("exclude") or ())
        and not target.get("fieldSelector")
        and selects(target.get("labelSelector") or {}, value_at(member, "metadata.labels") or {})
        and all(
            match["conditionType"] == "Ready"
            and (status in match["statusValues"]) == (match["operator"] == "In")
            for match in spec["addOnConditions"]
        )
    )


@_check(
    "FLT-KMD-001",
    "Karmada can carry out every policy as it is written",
    severity="high",
    why="Karmada accepts weights that it ignores, and failover settings that leave no cluster to fail over to.",
    remedy="Correct the policy as the finding describes.",
    causes=[
        Cause(
            "karmada-setting-without-effect",
            "broken",
            "{object} {does|do} not deploy to the clusters as written",
        )
    ],
)
def check_policies(cluster: Cluster, judge: Judge) -> None:
    """The check reports the linter's errors and warnings for the engine's objects on the hub."""
    judge_objects(judge, cluster, RULES, "policy of Karmada")


@_check(
    "FLT-KMD-002",
    "Every Karmada member is ready, and every binding is scheduled, applied and healthy",
    severity="high",
    why="A cluster that misses a change serves an old version after a failover.",
    remedy="Read status.aggregatedStatus of the binding; it has the error of each cluster.",
    causes=[
        Cause(
            "karmada-not-propagating", "broken", "{object} {is|are} not up to date or not healthy"
        )
    ],
)
def check_status(cluster: Cluster, judge: Judge) -> None:
    """If the health of a binding is Unknown, a Deployment, StatefulSet or DaemonSet is inconclusive,
    and any other kind is skipped.

    An object without a status, or with that of an earlier generation, is inconclusive.
    """
    reason = cluster.client.discovery.unavailable.get("cluster.karmada.io/v1alpha1")
    if reason:
        judge.inconclusive(
            "member clusters", f"karmada-aggregated-apiserver does not answer: {reason}"
        )
    rules = {
        ("work.karmada.io", kind): _binding
        for kind in ("ResourceBinding", "ClusterResourceBinding")
    }
    judge_objects(
        judge, cluster, {("cluster.karmada.io", "Cluster"): _member, **rules}, "Cluster or binding"
    )


@_check(
    "FLT-KMD-003",
    "A ClusterTaintPolicy evicts divided workloads from a lost cluster",
    severity="high",
    why="Without a NoExecute taint, Karmada leaves the replicas assigned to the lost cluster.",
    remedy="Enable Karmada's failover as the finding describes.",
    causes=[
        Cause(
            "karmada-does-not-fail-over",
            "loss",
            "{object} {does|do} not move replicas off a lost cluster",
        )
    ],
)
def check_eviction(cluster: Cluster, judge: Judge) -> None:
    """The flags of the controller manager are not on the hub; FLT-FED-003 proves that they are set.

    A policy that tolerates the taints without a time limit fails if it sets
    `spec.failover.cluster`, and is skipped otherwise.
    """
    scope = scope_of(cluster)
    policies = [policy for kind in PROPAGATION for policy in scope.objects(POLICY, kind)]
    policies = [
        p for p in policies if is_divided(p) or value_at(p, "spec.failover.cluster") is not None
    ]
    require(policies, "policy that divides replicas or sets spec.failover.cluster")
    specs = [policy["spec"] for policy in scope.objects(POLICY, "ClusterTaintPolicy")]
    evicting = [
        s
        for s in specs
        if s.get("addOnConditions") and any(t["effect"] == "NoExecute" for t in s["taints"])
    ]
    members = {name_of(member): member for member in scope.objects("cluster.karmada.io", "Cluster")}
    for policy in policies:
        names = sorted(named_clusters(policy) or members) or ["a member"]
        uncovered = [
            n
            for n in names
            if not any(_taints_when_lost(spec, n, members.get(n)) for spec in evicting)
        ]
        if evicting and uncovered:
            reason = f"no ClusterTaintPolicy with a NoExecute taint is known to apply when {uncovered[0]} is lost"
            judge.inconclusive(policy, f"{reason}; check targetClusters and addOnConditions")
            continue

        effective = [
            spec
            for spec in evicting
            if any(
                t["effect"] == "NoExecute" and not _tolerates_forever(policy, t)
                for t in spec["taints"]
            )
        ]
        staying = [
            n
            for n in names
            if not any(_taints_when_lost(spec, n, members.get(n)) for spec in effective)
        ]
        namespace = policy["metadata"].get("namespace", "")
        if evicting and staying:
            reason = f"it tolerates the loss of {staying[0]} without a time limit"
            if value_at(policy, "spec.failover.cluster") is None:
                judge.skipped(policy, f"{reason}, and does not set spec.failover.cluster")
            else:
                remedy = "if its workloads may move, set tolerationSeconds in spec.placement.clusterTolerations"
                judge.failed(
                    policy, seen=reason, remedy=remedy, code="tolerates-loss", namespace=namespace
                )
            continue

        observation = f"{'a' if evicting else 'no'} ClusterTaintPolicy adds a NoExecute taint"
        judge.that(
            bool(evicting),
            policy,
            seen=observation,
            remedy=REMEDY,
            code="no-eviction",
            namespace=namespace,
        )


CHECKS = [check_policies, check_status, check_eviction]
