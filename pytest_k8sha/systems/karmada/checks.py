"""Checks the objects on the control plane of Karmada. Read-only."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover.federation_objects import (
    judge_objects,
    scope_of,
    unmet,
)
from pytest_k8sha.core.kubernetes.taints import tolerates_forever
from pytest_k8sha.experiments.federation.propagation import CHANGE_CONTROLS
from pytest_k8sha.extension import (
    Cause,
    Inconclusive,
    NotEvaluated,
    Problem,
    check,
    name_of,
    selects,
    value_at,
)
from pytest_k8sha.models.workloads.results import require
from pytest_k8sha.systems.karmada.failover import REMEDY
from pytest_k8sha.systems.karmada.lint_rules import (
    POLICY,
    PROPAGATION,
    RULES,
    is_divided,
    named_clusters,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object, Scope

REQUIRES = [f"kind:propagationpolicies.{POLICY}"]
_HAVE_HEALTH = {"Deployment", "StatefulSet", "DaemonSet"}
"""Other kinds may have no health interpreter. Before Karmada 1.12, their health then stays Unknown."""


def _member_problems(member: Object, _: Scope) -> Iterator[Problem]:
    yield from unmet(
        member,
        "Ready",
        remedy="check the cluster's API server, and its credentials or its karmada-agent",
    )


def _binding_problems(binding: Object, _: Scope) -> Iterator[Problem]:
    """Yields the problems in the status of a binding, and raises if that status is incomplete."""
    spec = binding["spec"]
    states = value_at(binding, "status.aggregatedStatus") or []
    yield from _dispatch_problems(binding, states)

    observed = value_at(binding, "status.schedulerObservedGeneration") or 0
    if spec.get("placement") and 0 < observed < binding["metadata"].get("generation", 0):
        raise Inconclusive("the scheduler has not confirmed its latest change")

    unknown = [
        state["clusterName"]
        for state in states
        if state.get("applied") and state.get("health", "Unknown") == "Unknown"
    ]
    if unknown:
        reason = f"it is applied, but Karmada does not know its health in {', '.join(unknown)}"
        if value_at(spec, "resource.kind") in _HAVE_HEALTH:
            raise Inconclusive(reason)
        raise NotEvaluated(reason)


def _dispatch_problems(binding: Object, states: list[Object]) -> Iterator[Problem]:
    """Yields the problems of the first stage that failed: scheduling, dispatching, applying or health."""
    spec = binding["spec"]
    # The binding of a dependency has no placement: it follows the workloads that require it.
    if spec.get("placement"):
        remedy = "make the placement of its policy select a ready cluster with room"
        unscheduled = list(unmet(binding, "Scheduled", remedy=remedy))
        if unscheduled:
            yield from unscheduled
            return

    suspensions = ("suspension.dispatching", "suspension.dispatchingOnClusters")
    if any(value_at(spec, field) for field in suspensions):
        remedy = "remove spec.suspension from its policy"
        yield Problem("its dispatching is suspended", "suspended", remedy=remedy)
        return

    failed = [
        state["clusterName"]
        for state in states
        if not state.get("applied") and state.get("appliedMessage")
    ]
    if failed:
        yield Problem(f"it could not be applied in {', '.join(failed)}", "not-applied")
        return

    unhealthy = [state["clusterName"] for state in states if state.get("health") == "Unhealthy"]
    if unhealthy:
        message = f"it is unhealthy in {', '.join(unhealthy)}"
        yield Problem(message, "unhealthy", remedy="check the workload there")
    elif spec.get("clusters") or spec.get("requiredBy"):
        yield from unmet(binding, "FullyApplied")
    elif not spec.get("placement"):
        raise Inconclusive("it has neither a placement nor a workload that requires it")


def _tolerates_forever(policy: Object, taint: Object) -> bool:
    """Whether a propagation policy tolerates a taint without a time limit.

    The first toleration that matches a NoExecute taint decides.
    """
    tolerations = value_at(policy, "spec.placement.clusterTolerations") or []
    return tolerates_forever(tolerations, {**taint, "effect": "NoExecute"})


def _taints_when_lost(spec: Object, name: str, member: Object | None) -> bool:
    """Whether a ClusterTaintPolicy is known to apply to a member when that is lost."""
    target = spec.get("targetClusters") or {}
    if target.get("clusterNames") and name not in target["clusterNames"]:
        return False
    if name in (target.get("exclude") or ()):
        return False
    if target.get("fieldSelector"):  # it is not evaluated, so the policy is not known to apply
        return False
    if not selects(target.get("labelSelector") or {}, value_at(member, "metadata.labels") or {}):
        return False

    # In Pull mode, the lost member's agent just stops reporting. In Push mode, the hub fails to reach it.
    ready_when_lost = "Unknown" if value_at(member, "spec.syncMode") == "Pull" else "False"
    for match in spec["addOnConditions"]:
        if match["conditionType"] != "Ready":
            return False
        is_listed = ready_when_lost in match["statusValues"]
        if is_listed != (match["operator"] == "In"):
            return False
    return True


def _untainted_when_lost(
    names: list[str], taint_specs: list[Object], members: dict[str, Object]
) -> list[str]:
    """Returns the named members to which none of these ClusterTaintPolicies is known to apply."""
    untainted = []
    for name in names:
        if not any(_taints_when_lost(spec, name, members.get(name)) for spec in taint_specs):
            untainted.append(name)
    return untainted


def _adds_no_execute(taint_spec: Object) -> bool:
    if not taint_spec.get("addOnConditions"):
        return False
    return any(taint["effect"] == "NoExecute" for taint in taint_spec["taints"])


def _evicts(taint_spec: Object, policy: Object) -> bool:
    """Whether a ClusterTaintPolicy adds a taint that evicts the workloads of a propagation policy."""
    return any(
        taint["effect"] == "NoExecute" and not _tolerates_forever(policy, taint)
        for taint in taint_spec["taints"]
    )


@check(
    "FLT-KMD-001",
    "Karmada can carry out every policy as it is written",
    severity="high",
    impact="observe",
    why="Karmada accepts weights that it ignores, and failover settings that leave no cluster to fail over to.",
    remedy="Correct the policy as the finding describes.",
    controls=CHANGE_CONTROLS,
    requires=REQUIRES,
    causes=[
        Cause(
            "karmada-setting-without-effect",
            "broken",
            "{object} {does|do} not deploy to the clusters as written",
        )
    ],
)
def check_policies(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check reports the linter's errors and warnings for Karmada's policies on the hub."""
    judge_objects(judge, cluster, RULES, "policy of Karmada")


@check(
    "FLT-KMD-002",
    "Every Karmada member is ready, and every binding is scheduled, applied and healthy",
    severity="high",
    impact="observe",
    why="A cluster that misses a change serves an old version after a failover.",
    remedy="Read status.aggregatedStatus of the binding; it has the error of each cluster.",
    controls=CHANGE_CONTROLS,
    requires=REQUIRES,
    causes=[
        Cause(
            "karmada-not-propagating", "broken", "{object} {is|are} not up to date or not healthy"
        )
    ],
)
def check_status(cluster: ConnectedCluster, judge: Judge) -> None:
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
        ("work.karmada.io", kind): _binding_problems
        for kind in ("ResourceBinding", "ClusterResourceBinding")
    }
    judge_objects(
        judge,
        cluster,
        {("cluster.karmada.io", "Cluster"): _member_problems, **rules},
        "Cluster or binding",
    )


@check(
    "FLT-KMD-003",
    "A ClusterTaintPolicy evicts divided workloads from a lost cluster",
    severity="high",
    impact="observe",
    why="Without a NoExecute taint, Karmada leaves the replicas assigned to the lost cluster.",
    remedy="Enable Karmada's failover as the finding describes.",
    controls=CHANGE_CONTROLS,
    requires=REQUIRES,
    causes=[
        Cause(
            "karmada-does-not-fail-over",
            "loss",
            "{object} {does|do} not move replicas off a lost cluster",
        )
    ],
)
def check_eviction(cluster: ConnectedCluster, judge: Judge) -> None:
    """Judges each propagation policy that divides replicas or sets `spec.failover.cluster`. It fails
    if no ClusterTaintPolicy adds a `NoExecute` taint. It is inconclusive if some do, but none of
    them is known to apply to the loss of one of its members.

    A policy that tolerates the taints without a time limit fails if it sets
    `spec.failover.cluster`, and is skipped otherwise.

    The flags of the controller manager cannot be read from the hub; FLT-FED-003 proves that they
    are set.
    """
    scope = scope_of(cluster)
    policies = []
    for kind in PROPAGATION:
        for policy in scope.objects(POLICY, kind):
            if is_divided(policy) or _sets_cluster_failover(policy):
                policies.append(policy)
    require(policies, "policy that divides replicas or sets spec.failover.cluster")

    taint_specs = [policy["spec"] for policy in scope.objects(POLICY, "ClusterTaintPolicy")]
    evicting = [spec for spec in taint_specs if _adds_no_execute(spec)]
    members = {name_of(member): member for member in scope.objects("cluster.karmada.io", "Cluster")}
    for policy in policies:
        _judge_eviction(judge, policy, evicting, members)


def _sets_cluster_failover(policy: Object) -> bool:
    return value_at(policy, "spec.failover.cluster") is not None


def _judge_eviction(
    judge: Judge, policy: Object, evicting: list[Object], members: dict[str, Object]
) -> None:
    """Judges one policy. ``evicting`` has the specs of the ClusterTaintPolicies that add a NoExecute taint."""
    names = sorted(named_clusters(policy) or members) or ["a member"]
    uncovered = _untainted_when_lost(names, evicting, members)
    if evicting and uncovered:
        reason = f"no ClusterTaintPolicy with a NoExecute taint is known to apply when {uncovered[0]} is lost"
        judge.inconclusive(policy, f"{reason}; check targetClusters and addOnConditions")
        return

    effective = [spec for spec in evicting if _evicts(spec, policy)]
    tolerated = _untainted_when_lost(names, effective, members)
    namespace = policy["metadata"].get("namespace", "")
    if evicting and tolerated:
        reason = f"it tolerates the loss of {tolerated[0]} without a time limit"
        if _sets_cluster_failover(policy):
            remedy = "if its workloads may move, set tolerationSeconds in spec.placement.clusterTolerations"
            judge.failed(
                policy, seen=reason, remedy=remedy, code="tolerates-loss", namespace=namespace
            )
        else:
            judge.skipped(policy, f"{reason}, and does not set spec.failover.cluster")
        return

    article = "a" if evicting else "no"
    judge.that(
        bool(evicting),
        policy,
        seen=f"{article} ClusterTaintPolicy adds a NoExecute taint",
        remedy=REMEDY,
        code="no-eviction",
        namespace=namespace,
    )


CHECKS = [check_policies, check_status, check_eviction]
