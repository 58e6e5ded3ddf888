"""Judges the first sync of a running cluster."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.backups.objects import GRANT_ACCESS
from pytest_k8sha.systems.gitops.first_sync.analysis import problems_of
from pytest_k8sha.systems.gitops.first_sync.cluster import ClusterReader, sign_of_bootstrap
from pytest_k8sha.systems.gitops.first_sync.model import APPLICATION, Resource

if TYPE_CHECKING:
    from pytest_k8sha.models.backups.objects import ClusterObjects
    from pytest_k8sha.systems.gitops.first_sync.model import Installation, Sync
    from pytest_k8sha.systems.gitops.first_sync.problems import SyncProblem

_PASSED = (
    "none of its objects needs something that is deployed only after it. What Flux and Argo CD do not deploy is "
    "assumed to be there: Terraform, scripts and pipelines are not visible"
)
_TOO_MANY = (
    "this cluster deploys too many objects to other clusters to follow them; lint the repository"
)


def findings_of(objects: ClusterObjects) -> Iterator[Finding]:
    """Yields the findings of each sync. Raises `NotEvaluated` if there is none."""
    reader = ClusterReader(objects)
    installation = reader.installation()
    if not installation.syncs:
        raise NotEvaluated("there is no Kustomization, HelmRelease or Application")

    problems = problems_of(installation, sign_of_bootstrap)
    unread = list(reader.unread)
    kinds = set(_kinds_to_read(problems))
    if kinds:
        installation = reader.installation(kinds)
        problems = problems_of(installation, sign_of_bootstrap)

    for problem in problems:
        yield Finding.failed(
            problem.sync.resource.obj,
            problem.message,
            code=problem.code,
            remedy=problem.remedy,
            suggestion=not problem.is_certain,
        )

    failed = {problem.sync for problem in problems}
    for sync in installation.syncs.values():
        if sync.destination and not reader.follows_other_clusters:
            yield Finding.skipped(sync.resource.obj, _TOO_MANY)
        elif sync not in failed:
            finding = _without_deadlock(sync, installation)
            # What was not read may hide a cycle.
            if not (unread and finding.is_passed):
                yield finding

    if not unread:
        return

    subject = "the order of the first sync"
    reason = f"it also depends on {listed(unread)}, which could not be read"
    if set(unread) <= set(reader.withheld):
        yield Finding.skipped(subject, f"{reason}; {GRANT_ACCESS}")
    else:
        yield Finding.inconclusive(subject, reason)


def _kinds_to_read(problems: list[SyncProblem]) -> Iterator[tuple[str, str]]:
    """Yields the kinds of the custom resources that seem to stop an Application. They may skip its dry run."""
    for problem in problems:
        if problem.sync.resource.kind != APPLICATION:
            continue

        for need in (problem.need, *problem.similar):
            if isinstance(need.user, Resource) and need.user.is_unread and need.user.is_custom:
                yield need.user.kind


def _without_deadlock(sync: Sync, installation: Installation) -> Finding:
    obj = sync.resource.obj
    for key in sync.dependencies:
        if key not in installation.syncs:
            return Finding.failed(
                obj,
                f"its first sync on an empty cluster cannot start: it depends on {key}, which does not exist",
                code=f"missing-dependency:{key.name}",
                remedy="correct the name in spec.dependsOn, or remove the entry",
            )

    if not sync.resources:
        return Finding.skipped(obj, "its status does not list what it deploys; lint its repository")
    if sync.destination:
        return Finding.skipped(
            obj, "its objects are in another cluster, so only CRDs and namespaces were followed"
        )

    # An Application lists its objects before it creates them, also while its first sync hangs.
    missing = [str(resource.key) for resource in sync.resources if resource.is_missing]
    if missing:
        return Finding.skipped(
            obj,
            f"it has not created {listed(missing)}, whose needs are therefore unknown; lint its repository",
        )
    return Finding.passed(obj, _PASSED)
