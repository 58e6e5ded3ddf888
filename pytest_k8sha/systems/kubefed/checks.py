"""Checks the objects on the host cluster of KubeFed. Read-only."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover.federation_objects import (
    judge_objects,
    require_recent,
    unmet,
)
from pytest_k8sha.core.durations import HOUR
from pytest_k8sha.core.kubernetes.conditions import is_condition_true
from pytest_k8sha.experiments.federation.propagation import CHANGE_CONTROLS
from pytest_k8sha.extension import Cause, Inconclusive, Problem, check, condition, value_at
from pytest_k8sha.systems.kubefed.lint_rules import KINDS, RULES, TYPES

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object, Scope

CORE = "core.kubefed.io"
REQUIRES = [f"kind:kubefedclusters.{CORE}"]

MAX_PROBE_AGE = HOUR
"""Seconds. By default, KubeFed probes each member every 10 s."""


def _member(member: Object, _: Scope) -> Iterator[Problem]:
    """An unreachable cluster has the condition Offline instead of Ready."""
    remedy = "check spec.apiEndpoint, the token in its Secret, and the cluster's API server"
    if is_condition_true(member, "Offline"):
        yield Problem("it is offline", "condition:Offline", remedy=remedy)
    else:
        yield from unmet(member, "Ready", remedy=remedy)
        probed_at = condition(member, "Ready").get("lastProbeTime")
        require_recent(probed_at, MAX_PROBE_AGE, "it was last probed")


def _propagation(obj: Object, scope: Scope) -> Iterator[Problem]:
    namespace = obj["metadata"]["namespace"]
    is_limited = any(
        value_at(config, "spec.scope") == "Namespaced"
        for config in scope.objects(CORE, "KubeFedConfig")
    )
    states = value_at(obj, "status.clusters") or []
    if not is_limited and namespace not in scope.by_name(TYPES, "FederatedNamespace", namespace):
        message = f"the namespace {namespace} is not federated, so it reaches no cluster"
        yield Problem(
            message,
            "namespace-not-federated",
            remedy=f"create the FederatedNamespace {namespace} in it",
        )
    elif failed := [
        f"{state['name']}: {state['status']}" for state in states if state.get("status")
    ]:
        yield Problem(f"it was not propagated to {', '.join(failed)}", "not-propagated")
    elif problems := list(unmet(obj, "Propagation")):
        yield from problems
    elif value_at(obj, "status.observedGeneration") not in {
        None,
        obj["metadata"].get("generation"),
    }:
        raise Inconclusive("its status describes an earlier generation")
    elif not states:
        remedy = "make its placement and that of its FederatedNamespace select a common cluster"
        yield Problem("it is in no cluster", "no-cluster", remedy=remedy)


@check(
    "FLT-KFD-001",
    "KubeFed can place, override and divide every federated object as it is written",
    severity="high",
    impact="observe",
    why="KubeFed accepts placements and preferences that reach no cluster, or that move nothing when a cluster is "
    "lost.",
    remedy="Correct the object as the finding describes.",
    controls=CHANGE_CONTROLS,
    requires=REQUIRES,
    causes=[
        Cause(
            "kubefed-setting-without-effect",
            "broken",
            "{object} {does|do} not deploy to the clusters as written",
        )
    ],
)
def check_settings(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check reports the linter's errors and warnings for KubeFed's objects on the hub."""
    judge_objects(judge, cluster, RULES, "federated object")


@check(
    "FLT-KFD-002",
    "Every KubeFed member is ready, and every federated object is propagated",
    severity="high",
    impact="observe",
    why="A cluster that misses a change serves an old version after a failover.",
    remedy="Read the events of the federated object; they have the error of each cluster.",
    controls=CHANGE_CONTROLS,
    requires=REQUIRES,
    causes=[
        Cause(
            "kubefed-not-propagating", "broken", "{object} {is|are} not up to date or not healthy"
        )
    ],
)
def check_status(cluster: ConnectedCluster, judge: Judge) -> None:
    """Each federated object must also be in at least one cluster, and in a federated namespace
    unless KubeFed is limited to one namespace.

    An object without a status, or with that of an earlier generation, is inconclusive. So is a
    member that was not probed for an hour.
    """
    rules = {(CORE, "KubeFedCluster"): _member} | {(TYPES, kind): _propagation for kind in KINDS}
    judge_objects(judge, cluster, rules, "KubeFedCluster or federated object")


CHECKS = [check_settings, check_status]
