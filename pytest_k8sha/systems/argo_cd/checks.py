"""Checks the objects of Argo CD that deploy to several clusters. Read-only."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cache, partial
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.checks.failover.federation_objects import (
    current_objects,
    judge_objects,
    require_recent,
    unmet,
)
from pytest_k8sha.core.durations import DAY
from pytest_k8sha.experiments.federation.propagation import CHANGE_CONTROLS
from pytest_k8sha.extension import (
    Cause,
    Inconclusive,
    NotEvaluated,
    Problem,
    check,
    name_of,
    owner_of,
    value_at,
)
from pytest_k8sha.systems.argo_cd.lint_rules import GROUP, RULES, overrides_template

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Finding, Judge, Object, Scope

REQUIRES = [f"kind:applicationsets.{GROUP}"]

MAX_STATUS_AGE = 2 * DAY
"""Seconds. Argo CD compares every two minutes by default, but an installation with Git webhooks may do so rarely."""

_GENERATE_ON_DEMAND = {"pullRequest", "scmProvider", "plugin", "matrix", "merge"}
"""Generators that may rightly have no result, such as when no pull request is open."""


class _Application(NamedTuple):
    """The state of an Application. A hub has too many to keep them whole."""

    namespace: str
    name: str
    owner_uid: str
    sync: str | None
    health: str | None
    reconciled_at: str | None


def _read_applications(cluster: ConnectedCluster) -> list[_Application]:
    return [
        _Application(
            namespace=obj["metadata"].get("namespace", ""),
            name=name_of(obj),
            owner_uid=owner_of(obj).get("uid", ""),
            sync=value_at(obj, "status.sync.status"),
            health=value_at(obj, "status.health.status"),
            reconciled_at=value_at(obj, "status.reconciledAt"),
        )
        for obj in current_objects(cluster, GROUP, "Application")
    ]


def _applications(
    read_all: Callable[[], list[_Application]], application_set: Object, _scope: Scope
) -> Iterator[Problem]:
    """Finds the Applications of an ApplicationSet that are not synced or not healthy.

    ``status.resources`` has the state of each Application only as of the last change to the ApplicationSet.
    """
    problems = list(unmet(application_set, "ResourcesUpToDate"))
    if problems:
        yield from problems
        return

    listed = {entry["name"] for entry in value_at(application_set, "status.resources") or []}
    metadata = application_set["metadata"]
    applications = {}
    for application in read_all():
        is_member = application.name in listed or application.owner_uid == metadata.get("uid")
        if is_member and application.namespace == metadata["namespace"]:
            applications[application.name] = application

    generators = {name for generator in application_set["spec"]["generators"] for name in generator}
    if not applications and not generators & _GENERATE_ON_DEMAND:
        remedy = "make the selector of its generator match the labels of the cluster Secrets, or correct its path"
        yield Problem("it has no Application", "no-applications", remedy=remedy)
        return

    pending = listed - applications.keys()
    for name, application in applications.items():
        sync = application.sync
        health = application.health
        if sync in {"OutOfSync", "Unknown"} or health in {"Degraded", "Missing"}:
            message = f"its Application {name} has the sync status {sync} and the health {health}"
            yield Problem(message, f"not-synced:{name}")
        elif (sync, health) != ("Synced", "Healthy"):
            pending.add(name)

    if pending:
        raise Inconclusive(
            f"Argo CD does not report yet that these Applications are healthy: {', '.join(sorted(pending))}"
        )

    for name, application in applications.items():
        reconciled_at = application.reconciled_at
        require_recent(reconciled_at, MAX_STATUS_AGE, f"its Application {name} was last reconciled")


def _settings(application_set: Object, scope: Scope) -> Iterator[Finding]:
    yield from RULES[GROUP, "ApplicationSet"](application_set, scope)
    if overrides_template(application_set["spec"]):
        raise NotEvaluated(
            "its template was not checked, because templatePatch or a generator overrides it"
        )


@check(
    "FLT-ACD-001",
    "Every ApplicationSet can generate its Applications as it is written",
    severity="high",
    impact="observe",
    why="The API server accepts a template whose parameters are never replaced.",
    remedy="Correct the object as the finding describes.",
    controls=CHANGE_CONTROLS,
    requires=REQUIRES,
    causes=[
        Cause(
            "argo-cd-setting-without-effect",
            "broken",
            "{object} {does|do} not deploy to the clusters as written",
        )
    ],
)
def check_settings(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check reports the linter's errors and warnings in the ApplicationSets of the cluster.

    A template that `templatePatch` or a generator overrides is skipped.
    """
    judge_objects(judge, cluster, {(GROUP, "ApplicationSet"): _settings}, "ApplicationSet")


@check(
    "FLT-ACD-002",
    "Every ApplicationSet has Applications, and each of them is synced and healthy",
    severity="high",
    impact="observe",
    why="A cluster that misses a change serves an old version after a failover.",
    remedy="Read the conditions of the ApplicationSet, and of the Application that the finding names.",
    controls=CHANGE_CONTROLS,
    requires=REQUIRES,
    causes=[
        Cause(
            "argo-cd-not-propagating", "broken", "{object} {is|are} not up to date or not healthy"
        )
    ],
)
def check_status(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check fails for an Application whose sync status is `OutOfSync` or `Unknown`, or whose
    health is `Degraded` or `Missing`. It reads the Applications themselves, because Argo CD does
    not keep their state in the ApplicationSet's status up to date.

    An ApplicationSet may have no Application if it has a generator that can have no result:
    `pullRequest`, `scmProvider`, `plugin`, `matrix` or `merge`.

    An ApplicationSet without a status, or with that of an earlier generation, is inconclusive. So
    is one whose Applications are not healthy yet, or were not reconciled for two days.
    """
    read_all = cache(partial(_read_applications, cluster))
    rule = partial(_applications, read_all)
    judge_objects(judge, cluster, {(GROUP, "ApplicationSet"): rule}, "ApplicationSet")


CHECKS = [check_settings, check_status]
