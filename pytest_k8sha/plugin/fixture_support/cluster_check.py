"""`Cluster.check`: chooses the namespaces, and waits for their workloads before `inline_checks` runs the checks."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

from pytest_k8sha.api.cluster import DATABASE_CHECKS, Cluster
from pytest_k8sha.clusters.verbs.timeouts import READY_TIMEOUT
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Impact
from pytest_k8sha.experiments.traffic.applied_workloads import await_ready, is_awaited, is_custom
from pytest_k8sha.plugin.fixture_support import inline_checks

if TYPE_CHECKING:
    import pytest

    from pytest_k8sha.api.running_test import RunningTest
    from pytest_k8sha.plugin.session import Session

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

CHECK_START = 40.0
"""Seconds for the applied workloads to become ready before checks that inject no fault."""
DATABASE_START = 20.0
"""Seconds for a database to elect a primary and replicate, once its pods are ready."""


def run(
    test: RunningTest,
    session: Session,
    request: pytest.FixtureRequest,
    cluster: Cluster,
    ids: tuple[str, ...],
    namespace: str,
    optional: Collection[str],
) -> None:
    """Runs bundled checks once the workloads that the test applied are ready."""
    checks = [inline_checks.find(check_id) for check_id in ids]
    for check in checks:
        test.permit(cluster, check.spec.id, check.spec.impact)

    disrupts = any(check.spec.impact is Impact.DISRUPT for check in checks)
    namespace = namespace or cluster.bound_namespace
    if namespace:
        namespaces = [namespace]
    else:
        namespaces = test.namespaces_to_check(cluster) or [cluster.namespace]
        if disrupts:
            _require_own(cluster, namespaces)

    objects = cluster.applied_objects.take([*namespaces, *test.namespaces_on(cluster)])
    timeout = READY_TIMEOUT if disrupts else CHECK_START
    not_ready = await_ready(cluster, filter(is_awaited, objects), timeout)

    runner = inline_checks.InlineChecks(session, cluster, namespaces, request)
    if objects and set(ids) & set(DATABASE_CHECKS):
        # A database is formed after its pods are ready. An operator or a Job may have to do that, or create them.
        custom = [obj for obj in objects if is_custom(obj)]
        has_job = any(obj["kind"] == "Job" for obj in objects)
        runner.await_databases(READY_TIMEOUT if custom or has_job else DATABASE_START)
        not_ready += await_ready(cluster, custom, READY_TIMEOUT)

    runner.run(checks, optional, preface=test.report_not_ready(not_ready))


def _require_own(cluster: Cluster, namespaces: list[str]) -> None:
    """Raises `UsageError` for a namespace that this run did not create."""
    for name in namespaces:
        if not cluster.guard.owns(name):
            raise UsageError(
                "the check would disrupt every workload of a namespace that this run did not create",
                value=name,
                remedy="pass namespace=… if that is intended",
            )
