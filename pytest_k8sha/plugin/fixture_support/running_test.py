"""Follows pytest through its tests and fixtures, keeps `RunningTest` up to date, and provides the default namespace."""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection, Generator
from functools import partial
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.api.running_test import ChaosState, RunningTest
from pytest_k8sha.clusters.cleanup import finalizers
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.objects import name_of, namespace_of
from pytest_k8sha.core.model import Impact, nonce
from pytest_k8sha.plugin.item_state import case_of, folders_of, has_chaos_marker, needs_of, renew

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.api.running_test import Scope
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.dependencies.edges import Edge
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.databases.database import Database
    from pytest_k8sha.plugin.session import Session

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

KEY: pytest.StashKey[RunningTestHooks] = pytest.StashKey()


class RunningTestHooks:
    """The hooks that fill ``test``."""

    def __init__(self, session: Session) -> None:
        options = session.options
        record_folder = options.out or (options.record.parent if options.record else None)

        self.test = RunningTest(
            say=lambda text: session.progress.say(text),
            warn=lambda text: session.progress.warn(text),
            leave=session.leave,
            record_edges=self._record_edges,
            databases_in=self._databases_in,
            run_checks=self._run_checks,
            tenant_namespaces=session.tenant_namespaces,
            sample_folder=record_folder / "samples" if record_folder else None,
            folders=[session.config.rootpath],
        )
        self._session = session
        self._item: Any = None
        self._names: dict[pytest.Item | Scope, str] = {}
        self._created: dict[tuple[int, str], str] = {}
        self._lock = threading.RLock()

    def attach(self, cluster: Cluster) -> None:
        """Makes a cluster work for this test and all later ones."""
        cluster.running_test = self.test
        cluster.test_namespace = partial(self._default_namespace, cluster)
        cluster.node_images.progress = self.test.say
        self.test.clusters.append(cluster)

    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        renew(item)
        case = case_of(item)
        fixtures = getattr(item, "fixturenames", ())
        self._item = item

        test = self.test
        test.request = getattr(item, "_request", None)
        test.attempt = case
        test.nodeid = item.nodeid
        test.folders = folders_of(item)
        test.shares_clusters = (
            self._session.role == "worker" and needs_of(item).impact is not Impact.DISRUPT
        )
        # Bundled checks clean up themselves.
        test.undoes_tenant_changes = case is not None and not case.is_bundled

        compare = self._session.options.chaos_control
        test.chaos = ChaosState(
            engines=self._session.faults, compare=compare, has_fixture="chaos" in fixtures
        )
        if case and has_chaos_marker(item):
            from pytest_k8sha.plugin.fixture_support import chaos_arguments

            test.chaos.wanted = chaos_arguments.read(item)

        for cluster in test.clusters:
            cluster.deleted_in_teardown = ()

        # The test may use a connection that its fixture opened before an earlier test.
        for fixture, cluster, pod in test.fixture_forwards:
            if fixture in fixtures:
                test.note_forward(cluster, pod)

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(
        self, fixturedef: pytest.FixtureDef[Any], request: pytest.FixtureRequest
    ) -> Generator[None, Any, Any]:
        if fixturedef.scope == "function":
            return (yield)

        self.test.fixture_requests.append(request)
        try:
            return (yield)
        finally:
            self.test.fixture_requests.pop()

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_call(self) -> Generator[None]:
        """Fails a test that has created a backup, and never restored it."""
        yield
        for backup in self.test.backups.values():
            if not backup.outlives_test:
                backup.require_restored()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_makereport(self, item: pytest.Item) -> None:
        for line in self.test.restore_log:
            item.add_report_section("call", "k8sha restore", line)
        self.test.restore_log.clear()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed and not hasattr(report, "wasxfail"):
            self.test.failed_tests += 1

    @pytest.hookimpl(tryfirst=True, specname="pytest_runtest_teardown")
    def pytest_finalize_before_fixtures(self, item: pytest.Item) -> None:
        """Lets operators finalize the objects of a test before its fixtures stop them."""
        self.test.undoes_tenant_changes = False  # pytest takes no more finalizers

        case = case_of(item)
        # Bundled checks clean up themselves.
        if case is None or case.is_bundled or not self.test.clusters:
            return

        from pytest_k8sha.plugin.fixture_support.fixture_helpers import Applier

        applier = getattr(item, "funcargs", {}).get("apply")
        for cluster in self.test.clusters:
            if self._names.get(item) in cluster.guard.namespaces:
                self._finalize(cluster, self._names[item])
            if isinstance(applier, Applier) and cluster.name == case.cluster:
                _finalize(self._session, cluster, applier._outside_namespaces)  # noqa: SLF001 - no part of the API

    def _finalize(self, cluster: ConnectedCluster, namespace: str) -> None:
        _finalize(self._session, cluster, lambda: finalizers.objects_in(cluster.client, namespace))

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_teardown(self) -> None:
        self._item = None
        self.test.request = None
        self.test.attempt = None

    def _default_namespace(self, cluster: ConnectedCluster) -> str:
        """Returns the namespace of the test, or of the wider-scoped fixture that is being set up. It is created on
        first use. Raises `NotEvaluated` if none may be created."""
        with self._lock:  # async tests call cluster methods from several threads
            test = self.test
            scope: Any = test.scope
            if not test.fixture_requests and test.attempt and test.attempt.cluster == cluster.name:
                return str(scope.getfixturevalue("namespace"))

            # The fixture `namespace` serves neither a wider scope nor another cluster of the fleet.
            key = (id(scope), cluster.name)
            if key not in self._created:
                from pytest_k8sha.plugin.fixture_support.fixture_helpers import fresh_namespace

                name = self.name_for(scope if test.fixture_requests else self._item)
                lifecycle = fresh_namespace(self._session, cluster, self._item, name)
                self._created[key] = next(lifecycle)
                scope.addfinalizer(partial(self._end, key, lifecycle))
                test.note_use(cluster.name, self._created[key])
                if test.fixture_requests:
                    # It runs before the finalizer above, and before what the fixture depends on ends.
                    scope.addfinalizer(partial(self._finalize, cluster, self._created[key]))
            return self._created[key]

    def _end(self, key: tuple[int, str], lifecycle: Any) -> None:
        """Deletes a namespace that `_default_namespace` created, by running its generator to the end."""
        del self._created[key]
        next(lifecycle, None)

    def name_for(self, owner: pytest.Item | Scope) -> str:
        """Returns the name that the namespace of a test, or of a wider-scoped fixture, has on every cluster."""
        if owner not in self._names:
            self._names[owner] = nonce("k8sha-test")
            # A test that runs again needs a new name, since its last namespace may still be terminating.
            owner.addfinalizer(partial(self._names.pop, owner))
        return self._names[owner]

    def _record_edges(
        self, cluster: ConnectedCluster, edges: list[Edge], namespaces: Collection[str]
    ) -> None:
        from pytest_k8sha.plugin.recording import dependencies

        cluster.snapshot.forget()
        dependencies.record_edges(self._session, cluster, edges, namespaces)

    def _databases_in(self, cluster: ConnectedCluster, namespace: str) -> list[Database]:
        from pytest_k8sha.experiments.databases import operators

        config = self._session.config
        answers = config.hook.pytest_k8sha_stateful_plugs(config=config)
        plugins = [operator for answer in answers for operator in answer]
        entries = self._session.restore_plan(cluster).databases
        return operators.discover(cluster, [namespace], entries, plugins)

    def _run_checks(
        self, cluster: Cluster, ids: tuple[str, ...], namespace: str, optional: Collection[str]
    ) -> None:
        from pytest_k8sha.plugin.fixture_support import cluster_check

        request: Any = self.test.require_request()
        cluster_check.run(self.test, self._session, request, cluster, ids, namespace, optional)


def _finalize(
    session: Session, cluster: ConnectedCluster, read: Callable[[], list[Object]]
) -> None:
    """Deletes those of the objects that have an operator's finalizer, and waits for it. Never fails the test."""
    if session.dead(cluster.name):
        return

    try:
        deleted = finalizers.delete_finalized(cluster.client, read())
        cluster.deleted_in_teardown = {
            *cluster.deleted_in_teardown,
            *((obj["kind"], namespace_of(obj), name_of(obj)) for obj in deleted),
        }
        finalizers.await_finalized(cluster.client, deleted)
    except K8shaError as error:
        # It is no leftover yet, since a fixture may still remove the finalizer.
        session.progress.say(f"{cluster.name}: continuing the teardown after an error: {error}")
