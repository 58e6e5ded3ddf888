"""Checks the objects of a hub of Open Cluster Management. Read-only."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover.federation_objects import judge_objects, unmet
from pytest_k8sha.core.kubernetes.conditions import is_condition_true
from pytest_k8sha.experiments.federation.propagation import CHANGE_CONTROLS
from pytest_k8sha.extension import Cause, Problem, check, labels_of, name_of, value_at
from pytest_k8sha.systems.ocm.lint_rules import CLUSTER, RULES, WORK
from pytest_k8sha.systems.ocm.work_pods import without_ready_pods

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object, Scope

REQUIRES = [f"kind:placements.{CLUSTER}"]


def _member(member: Object, _: Scope) -> Iterator[Problem]:
    if value_at(member, "spec.hubAcceptsClient"):
        yield from unmet(member, "ManagedClusterConditionAvailable")
    else:
        remedy = "accept the cluster with clusteradm accept, or delete the ManagedCluster"
        yield Problem("the hub does not accept it", "not-accepted", remedy=remedy)


def _placement(placement: Object, _: Scope) -> Iterator[Problem]:
    if is_condition_true(placement, "PlacementMisconfigured"):
        remedy = (
            "correct the setting that the message of its condition PlacementMisconfigured names"
        )
        yield Problem(
            "the hub rejects one of its settings", "condition:PlacementMisconfigured", remedy=remedy
        )
    else:
        remedy = "bind a ManagedClusterSet to its namespace, and make its predicates match enough available clusters"
        yield from unmet(placement, "PlacementSatisfied", remedy=remedy)


def _work(work: Object, _: Scope) -> Iterator[Problem]:
    """Yields the problems in the status of a ManifestWork.

    Available means only that the objects exist. Those of a complete work, such as a Job, may be deleted.
    """
    if is_condition_true(work, "Complete"):
        yield from unmet(work, "Applied")
    else:
        yield from unmet(work, "Applied", "Available")

    for manifest in value_at(work, "status.resourceStatus.manifests") or []:
        # The work itself is degraded only if all of them are.
        if is_condition_true({"status": manifest}, "Degraded"):
            name = "{kind}/{name}".format_map(manifest["resourceMeta"])
            yield Problem(
                f"its conditionRules report {name} as degraded",
                f"degraded:{name}",
                remedy=f"repair {name}",
            )

    if is_condition_true(work, "Available") and not is_condition_true(work, "Complete"):
        yield from without_ready_pods(work)


def _work_set(work_set: Object, scope: Scope) -> Iterator[Problem]:
    """Yields the problems in the status of a ManifestWorkReplicaSet, and a rollout that has not reached all
    clusters.

    ManifestworkApplied ignores the clusters that have no work yet, and is False once a complete Job is deleted.
    """
    namespace = work_set["metadata"]["namespace"]
    label = (f"{WORK}/manifestworkreplicaset", f"{namespace}.{name_of(work_set)}")
    works = [
        work for work in scope.objects(WORK, "ManifestWork") if label in labels_of(work).items()
    ]
    is_complete = works and all(is_condition_true(work, "Complete") for work in works)
    if is_complete:
        yield from unmet(work_set, "PlacementVerified")
    else:
        yield from unmet(work_set, "PlacementVerified", "ManifestworkApplied")

    placements = scope.by_name(CLUSTER, "Placement", namespace)
    for entry in value_at(work_set, "status.placementSummary") or []:
        selected = value_at(placements.get(entry["name"]), "status.numberOfSelectedClusters") or 0
        total = value_at(entry, "summary.total") or 0
        if total < selected:
            message = f"its rollout has reached {total} of the {selected} clusters of the Placement {entry['name']}"
            remedy = "if the rollout does not advance, add conditionRules for Progressing, or use the strategy All"
            yield Problem(message, "rollout-incomplete", remedy=remedy)


_STATUS_RULES = {
    (CLUSTER, "ManagedCluster"): _member,
    (CLUSTER, "Placement"): _placement,
    (WORK, "ManifestWork"): _work,
    (WORK, "ManifestWorkReplicaSet"): _work_set,
}


@check(
    "FLT-OCM-001",
    "Open Cluster Management can carry out every Placement and work as it is written",
    severity="high",
    impact="observe",
    why="The hub accepts a Placement that selects nothing, or that never replaces a lost cluster.",
    remedy="Correct the object as the finding describes.",
    controls=CHANGE_CONTROLS,
    requires=REQUIRES,
    causes=[
        Cause(
            "ocm-setting-without-effect",
            "broken",
            "{object} {does|do} not deploy to the clusters as written",
        )
    ],
)
def check_settings(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check reports the linter's errors and warnings for the Placements, bindings and works on
    the hub.
    """
    judge_objects(judge, cluster, RULES, "Placement or work")


@check(
    "FLT-OCM-002",
    "Every ManagedCluster is available, every Placement satisfied, and every work applied",
    severity="high",
    impact="observe",
    why="A cluster that misses a change serves an old version after a failover.",
    remedy="Read the conditions of the object, and the log of the cluster's klusterlet.",
    controls=CHANGE_CONTROLS,
    requires=REQUIRES,
    causes=[
        Cause("ocm-not-propagating", "broken", "{object} {is|are} not up to date or not healthy")
    ],
)
def check_status(cluster: ConnectedCluster, judge: Judge) -> None:
    """Each cluster must be accepted and available, and each Placement satisfied. Each work must be
    applied and not degraded, and each rollout must have reached all selected clusters.

    A work fails if its status feedback shows a workload without a ready pod. It is skipped if a
    workload has neither such feedback nor `conditionRules` for `Degraded`. A `Complete` work, such as
    a Job, passes even if its objects are deleted.

    An object without a status, or with that of an earlier generation, is inconclusive.
    """
    judge_objects(judge, cluster, _STATUS_RULES, "ManagedCluster, Placement or work")


CHECKS = [check_settings, check_status]
