"""Checks the objects of a hub of Open Cluster Management. Read-only."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.disaster_recovery.multicluster.propagation import CHANGE_CONTROLS
from pytest_k8sha.extension import Cause, Problem, check, value_at
from pytest_k8sha.suites.failover.federation_objects import judge_objects, unmet
from pytest_k8sha.systems.ocm.lint_rules import CLUSTER, RULES, WORK

if TYPE_CHECKING:
    from pytest_k8sha.extension import Cluster, Judge, Object, Scope

REQUIRES = [f"kind:placements.{CLUSTER}"]

_check = partial(check, impact="observe", controls=CHANGE_CONTROLS, requires=REQUIRES)


def _member(member: Object, _: Scope) -> Iterator[Problem]:
    if value_at(member, "spec.hubAcceptsClient"):
        yield from unmet(member, "ManagedClusterConditionAvailable")
    else:
        remedy = "accept the cluster with clusteradm accept, or delete the ManagedCluster"
        yield Problem("the hub does not accept it", "not-accepted", remedy=remedy)


_PLACEMENT_REMEDY = "bind a ManagedClusterSet to its namespace, and make its predicates match enough available clusters"
_STATUS_RULES = {
    (CLUSTER, "ManagedCluster"): _member,
    (CLUSTER, "Placement"): lambda placement, _: unmet(placement, "PlacementSatisfied", remedy=_PLACEMENT_REMEDY),
    (WORK, "ManifestWork"): lambda work, _: unmet(work, "Applied", "Available"),
    (WORK, "ManifestWorkReplicaSet"): lambda works, _: unmet(works, "PlacementVerified", "ManifestworkApplied"),
}


@_check(
    "FLT-OCM-001",
    "Open Cluster Management can carry out every Placement and work as it is written",
    severity="high",
    why="The hub accepts a Placement that selects nothing, or that never replaces a lost cluster.",
    remedy="Correct the object as the finding describes.",
    causes=[Cause("ocm-setting-without-effect", "broken", "{object} {does|do} not deploy to the clusters as written")],
)
def check_settings(cluster: Cluster, judge: Judge) -> None:
    judge_objects(judge, cluster, RULES, "Placement or work")


@_check(
    "FLT-OCM-002",
    "Every ManagedCluster is available, every Placement satisfied, and every work applied",
    severity="high",
    why="A cluster that misses a change serves an old version after a failover.",
    remedy="Read the conditions of the object, and the log of the cluster's klusterlet.",
    causes=[Cause("ocm-not-propagating", "broken", "{object} {is|are} not up to date or not healthy")],
)
def check_status(cluster: Cluster, judge: Judge) -> None:
    judge_objects(judge, cluster, _STATUS_RULES, "ManagedCluster, Placement or work")


CHECKS = [check_settings, check_status]
