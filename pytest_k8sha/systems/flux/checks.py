"""Checks the objects of Flux. Read-only."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover.federation_objects import (
    judge_objects,
    require_recent,
    unmet,
)
from pytest_k8sha.core.durations import HOUR, seconds
from pytest_k8sha.experiments.federation.propagation import CHANGE_CONTROLS
from pytest_k8sha.extension import Cause, Inconclusive, Problem, check, condition, value_at
from pytest_k8sha.systems.flux.lint_rules import KUSTOMIZE, RULES

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object, Scope

REQUIRES = [f"kind:kustomizations.{KUSTOMIZE}"]

MAX_DELAY = HOUR
"""Seconds that a reconciliation may wait for a worker and for its health checks."""


def _reconciled(obj: Object, _: Scope) -> Iterator[Problem]:
    """Finds an object that is suspended or not ready.

    The message of a failed condition may quote a substituted Secret, so only its reason is
    reported.
    """
    ready = condition(obj, "Ready")
    if value_at(obj, "spec.suspend"):
        remedy = "once the reason for the suspension is gone, set spec.suspend: false; Flux then applies all changes"
        yield Problem(
            "it is suspended, so it applies no change and undoes no drift",
            "suspended",
            remedy=remedy,
        )
    elif ready.get("status") == "Unknown":
        raise Inconclusive("it is being reconciled")
    elif ready.get("status") == "False":
        yield Problem(f"Ready is False ({ready.get('reason')})", "condition:Ready")
    else:
        yield from unmet(obj, "Ready")
        _require_recent_reconciliation(obj)


def _require_recent_reconciliation(obj: Object) -> None:
    """Only a Kustomization records the reconciliations that changed nothing."""
    history = value_at(obj, "status.history") or []
    latest = max((entry.get("lastReconciled", "") for entry in history), default="")

    interval = seconds(str(value_at(obj, "spec.interval")))
    if interval:
        require_recent(latest, 2 * interval + MAX_DELAY, "it was last reconciled")


@check(
    "FLT-FLX-001",
    "Flux can apply every Kustomization and HelmRelease as it is written",
    severity="high",
    impact="observe",
    why="Flux accepts dependencies that are never met, and two Kustomizations for the same cluster.",
    remedy="Correct the object as the finding describes.",
    controls=CHANGE_CONTROLS,
    requires=REQUIRES,
    causes=[
        Cause(
            "flux-setting-without-effect",
            "broken",
            "{object} {does|do} not deploy to the clusters as written",
        )
    ],
)
def check_settings(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check reports the linter's errors and warnings in the Kustomizations and HelmReleases of
    the cluster.
    """
    judge_objects(judge, cluster, RULES, "Kustomization or HelmRelease")


@check(
    "FLT-FLX-002",
    "Every Kustomization, HelmRelease and GitRepository of Flux is ready and not suspended",
    severity="high",
    impact="observe",
    why="A cluster that misses a change serves an old version after a failover.",
    remedy="Read the events of the object: flux events --for KIND/NAME.",
    controls=CHANGE_CONTROLS,
    requires=REQUIRES,
    causes=[
        Cause("flux-not-propagating", "broken", "{object} {is|are} not up to date or not healthy")
    ],
)
def check_status(cluster: ConnectedCluster, judge: Judge) -> None:
    """An object that is being reconciled, has no status, or has that of an earlier generation, is
    inconclusive. So is a Kustomization whose `status.history` shows no reconciliation within two
    intervals and an hour.

    A finding shows only the reason of a failed condition, because its message may quote a Secret.
    """
    rules = dict.fromkeys([*RULES, ("source.toolkit.fluxcd.io", "GitRepository")], _reconciled)
    judge_objects(judge, cluster, rules, "Kustomization, HelmRelease or GitRepository")


CHECKS = [check_settings, check_status]
