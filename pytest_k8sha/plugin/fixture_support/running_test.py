"""Follows pytest through its tests and fixtures, and tells the methods of `Cluster` about the running one."""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection, Generator
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast, override

import pytest

from pytest_k8sha.api.running_test import RunningTest
from pytest_k8sha.clusters.cleanup import finalizers
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Impact, nonce
from pytest_k8sha.plugin.fixture_support.finalization import finalize
from pytest_k8sha.plugin.fixture_support.tenant_cleanup import TenantCleanup
from pytest_k8sha.plugin.item_state import case_of, judge_of, needs_of

if TYPE_CHECKING:
    from pytest_k8sha.api.chaos import ChaosState
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.dependencies.edges import Edge
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.databases.database import Database
    from pytest_k8sha.plugin.session import Session

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

KEY: pytest.StashKey[PytestTest] = pytest.StashKey()


class PytestTest(RunningTest):
    """Tracks the running test, and the wider-scoped fixtures that are being set up."""

    def __init__(self, session: Session) -> None:
        super().__init__()
        self.session = session
        self.tenant_cleanup = TenantCleanup(session, lambda: self.scope)
        self._item: Any = None
        self._fixture_requests: list[pytest.FixtureRequest] = []
        self._names: dict[pytest.Item | pytest.FixtureRequest, str] = {}
        self._created: dict[tuple[int, str], str] = {}
        self._fixture_forwards: list[tuple[str | None, ConnectedCluster, Object]] = []
        """The pods that active wider-scoped fixtures forward a port to, each with the fixture's name."""
        self._lock = threading.RLock()

    def attach(self, cluster: Cluster) -> None:
        """Makes a cluster work for this test and all later ones."""
        cluster.running_test = self
        cluster.test_namespace = partial(self.default_namespace, cluster)
        cluster.node_images.progress = self.say
        self.clusters.append(cluster)

    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        self._item = item
        for cluster in self.clusters:
            cluster.deleted_in_teardown = ()

        # The test may use a connection that its fixture opened before an earlier test.
        for fixture, cluster, pod in self._fixture_forwards:
            if fixture in getattr(item, "fixturenames", ()):
                self._note_forward_of_test(cluster, pod)

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_call(self) -> Generator[None]:
        """Fails a test that has created a backup, and never restored it."""
        yield
        for backup in self.backups.values():
            if not backup.outlives_test:
                backup.require_restored()

    @pytest.hookimpl(tryfirst=True, specname="pytest_runtest_teardown")
    def pytest_finalize_before_fixtures(self, item: pytest.Item) -> None:
        """Lets operators finalize the objects of a test before its fixtures stop them."""
        case = case_of(item)
        # Bundled checks clean up themselves.
        if case is None or case.is_bundled or not self.clusters:
            return

        from pytest_k8sha.plugin.fixture_support.fixture_helpers import Applier

        applier = getattr(item, "funcargs", {}).get("apply")
        for cluster in self.clusters:
            if self._names.get(item) in cluster.guard.namespaces:
                self._finalize(cluster, self._names[item])
            if isinstance(applier, Applier) and cluster.name == case.cluster:
                finalize(self.session, cluster, applier._outside_namespaces)  # noqa: SLF001 - no part of the API

    def _finalize(self, cluster: ConnectedCluster, namespace: str) -> None:
        finalize(self.session, cluster, lambda: finalizers.objects_in(cluster.client, namespace))

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_teardown(self) -> None:
        self._item = None

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(
        self, fixturedef: pytest.FixtureDef[Any], request: pytest.FixtureRequest
    ) -> Generator[None, Any, Any]:
        if fixturedef.scope == "function":
            return (yield)

        self._fixture_requests.append(request)
        try:
            return (yield)
        finally:
            self._fixture_requests.pop()

    # The test, and its lifetime

    @property
    def request(self) -> pytest.FixtureRequest:
        """The request of the running test. Raises `UsageError` if no test is running."""
        request: pytest.FixtureRequest | None = getattr(self._item, "_request", None)
        if not request:
            raise UsageError(
                "no test is running", remedy="call this in a test, or while a fixture is set up"
            )
        return request

    @property
    @override
    def is_running(self) -> bool:
        return self._item is not None

    @property
    @override
    def nodeid(self) -> str:
        return str(self.request.node.nodeid)

    @property
    @override
    def shares_clusters(self) -> bool:
        if self.session.role != "worker":
            return False
        return needs_of(self.request.node).impact is not Impact.DISRUPT

    @property
    @override
    def marker_objective(self) -> str | None:
        marker = self.request.node.get_closest_marker("chaos")
        objective: str | None = marker.kwargs.get("objective") if marker else None
        return objective

    @property
    @override
    def failed_tests(self) -> int:
        pytest_session = self.session.config.pluginmanager.get_plugin("session")
        return cast("pytest.Session", pytest_session).testsfailed

    @property
    @override
    def scope(self) -> pytest.FixtureRequest:
        request: pytest.FixtureRequest | None
        if self._fixture_requests:
            request = self._fixture_requests[-1]
        else:
            request = getattr(self._item, "_request", None)
        if request is None:
            raise UsageError(
                "no test is running, so there is no default namespace", remedy="pass namespace=…"
            )
        return request

    @override
    def at_teardown(self, finalizer: Callable[[], object]) -> None:
        self.request.addfinalizer(finalizer)

    @override
    def chaos_state(self) -> ChaosState:
        from pytest_k8sha.plugin.fixture_support.chaos_arguments import state_of

        return state_of(self.session, self.request.node)

    def test_folder(self) -> Path:
        """Returns the folder of the running test's file, or else the rootdir."""
        return Path(self._item.path.parent) if self._item else self.session.config.rootpath

    # Its namespaces

    @override
    def default_namespace(self, cluster: ConnectedCluster) -> str:
        with self._lock:  # async tests call cluster methods from several threads
            return self._default_namespace(cluster)

    def _default_namespace(self, cluster: ConnectedCluster) -> str:
        request = self.scope
        case = case_of(self._item) if self._item else None
        if not self._fixture_requests and case and case.cluster == cluster.name:
            return str(request.getfixturevalue("namespace"))

        # The fixture `namespace` serves neither a wider scope nor another cluster of the fleet.
        key = (id(request), cluster.name)
        if key not in self._created:
            from pytest_k8sha.plugin.fixture_support.fixture_helpers import fresh_namespace

            name = self.name_for(request if self._fixture_requests else self._item)
            lifecycle = fresh_namespace(self.session, cluster, self._item, name)
            self._created[key] = next(lifecycle)
            request.addfinalizer(partial(self._end, key, lifecycle))
            if self._fixture_requests:
                # It runs before the finalizer above, and before what the fixture depends on ends.
                request.addfinalizer(partial(self._finalize, cluster, self._created[key]))
        return self._created[key]

    def _end(self, key: tuple[int, str], lifecycle: Any) -> None:
        """Deletes a namespace that `_default_namespace` created, by running its generator to the end."""
        del self._created[key]
        next(lifecycle, None)

    def name_for(self, owner: pytest.Item | pytest.FixtureRequest) -> str:
        """Returns the name that the namespace of a test, or of a wider-scoped fixture, has on every cluster."""
        if owner not in self._names:
            self._names[owner] = nonce("k8sha-test")
            # A test that runs again needs a new name, since its last namespace may still be terminating.
            owner.addfinalizer(partial(self._names.pop, owner))
        return self._names[owner]

    @override
    def namespaces_on(self, cluster: ConnectedCluster) -> list[str]:
        case = case_of(self.request.node)
        return case.namespaces_on(cluster.name) if case else []

    @override
    def note_namespace(self, cluster: ConnectedCluster, namespace: str) -> None:
        case = case_of(self._item) if self._item else None
        if case and case.spec is None:
            case.used.setdefault(cluster.name, {})[namespace] = None

        # A wider-scoped fixture uses it until its own teardown.
        if self._fixture_requests and namespace not in cluster.fixture_namespaces:
            cluster.fixture_namespaces = (*cluster.fixture_namespaces, namespace)
            self.scope.addfinalizer(partial(_forget_fixture_namespace, cluster, namespace))

    @override
    def before_apply(
        self, cluster: ConnectedCluster, resource: Resource, name: str, namespace: str
    ) -> None:
        self.tenant_cleanup.before_apply(cluster, resource, name, namespace)

    # Its report

    @property
    @override
    def judge(self) -> Judge:
        return judge_of(self.request.node)

    @override
    def say(self, text: str, *, section: str = "") -> None:
        self.session.progress.say(text)
        if section:
            self.request.node.add_report_section("call", section, text)

    @override
    def warn(self, text: str) -> None:
        self.session.progress.warn(text)

    @override
    def leave(self, what: str, cluster: ConnectedCluster, error: Exception) -> None:
        self.session.leave(what, cluster.name, error)

    @override
    def note_forward(self, cluster: ConnectedCluster, pod: Object) -> None:
        self._note_forward_of_test(cluster, pod)

        # A slice, because the set-up can end while a connection's thread is here.
        for request in self._fixture_requests[-1:]:
            entry = (request.fixturename, cluster, pod)
            self._fixture_forwards.append(entry)
            request.addfinalizer(partial(self._fixture_forwards.remove, entry))

    def _note_forward_of_test(self, cluster: ConnectedCluster, pod: Object) -> None:
        item = self._item
        case = case_of(item) if item else None
        if case is None:
            return

        # The logs of other people's namespaces stay out of the report.
        namespace = pod["metadata"]["namespace"]
        if namespace not in [*case.namespaces_on(cluster.name), *cluster.fixture_namespaces]:
            return

        latest = (namespace, pod["metadata"]["name"])
        earlier = case.forwarded.get(cluster.name, [])
        case.forwarded[cluster.name] = list(dict.fromkeys([latest, *earlier]))

    @override
    def new_sample_file(self) -> Path | None:
        options = self.session.options
        folder = options.out or (options.record.parent if options.record else None)
        return folder / "samples" / f"{nonce('probe')}.jsonl" if folder else None

    @override
    def record_edges(
        self, cluster: ConnectedCluster, edges: list[Edge], namespaces: Collection[str]
    ) -> None:
        from pytest_k8sha.plugin.recording import dependencies

        cluster.snapshot.forget()
        dependencies.record_edges(self.session, cluster, edges, namespaces)

    # What needs the hooks and fixtures of pytest

    @override
    def databases_in(self, cluster: ConnectedCluster, namespace: str) -> list[Database]:
        from pytest_k8sha.experiments.databases import operators

        config = self.session.config
        answers = config.hook.pytest_k8sha_stateful_plugs(config=config)
        plugins = [operator for answer in answers for operator in answer]
        entries = self.session.restore_plan(cluster).databases
        return operators.discover(cluster, [namespace], entries, plugins)

    @override
    def run_checks(
        self,
        cluster: ConnectedCluster,
        ids: tuple[str, ...],
        namespace: str,
        optional: Collection[str] = (),
    ) -> None:
        from pytest_k8sha.plugin.fixture_support import cluster_check

        attached = cast("Cluster", cluster)  # only `Cluster.check` calls this
        cluster_check.run(self, self.session, self.request, attached, ids, namespace, optional)


def _forget_fixture_namespace(cluster: ConnectedCluster, namespace: str) -> None:
    remaining = [name for name in cluster.fixture_namespaces if name != namespace]
    cluster.fixture_namespaces = remaining
