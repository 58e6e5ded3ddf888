"""The default namespace of a cluster's methods: that of the test, or of a fixture with a wider scope."""

from __future__ import annotations

import threading
from collections.abc import Generator
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.clusters.cleanup import finalizers
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import nonce
from pytest_k8sha.plugin.fixture_support.backups import OpenBackups
from pytest_k8sha.plugin.fixture_support.finalization import finalize
from pytest_k8sha.plugin.fixture_support.running_test import ClusterInTest
from pytest_k8sha.plugin.item_state import case_of

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.traffic.service_address import ServiceAddress
    from pytest_k8sha.experiments.traffic.traffic import Traffic
    from pytest_k8sha.plugin.session import Session

KEY: pytest.StashKey[TestNamespaces] = pytest.StashKey()


class TestNamespaces:
    """Tracks the running test, and the wider-scoped fixtures that are being set up."""

    __test__ = False  # not a test class, despite its name

    def __init__(self, session: Session) -> None:
        self.session = session
        self._item: Any = None
        self._fixture_requests: list[pytest.FixtureRequest] = []
        self._clusters: list[Cluster] = []
        self._tests: dict[str, ClusterInTest] = {}
        self._names: dict[pytest.Item | pytest.FixtureRequest, str] = {}
        self._addresses: dict[tuple[int, str, int], ServiceAddress] = {}
        """By fixture request, uid of the Service, and port."""
        self._created: dict[tuple[int, str], str] = {}
        self._traffic: list[Traffic] = []
        self._fixture_forwards: list[tuple[str | None, ClusterInTest, Object]] = []
        """The pods that active wider-scoped fixtures forward a port to, each with the fixture's name."""
        self._lock = threading.RLock()
        self._backups = OpenBackups(session, lambda: self._item, self.current_request)

    def attach(self, cluster: Cluster) -> None:
        """Connects the cluster's methods to the running test."""
        cluster.test_namespace = partial(self.of, cluster)
        test = ClusterInTest(self.session, cluster, lambda: self._item, self._traffic)
        cluster.running_test = test
        cluster._chaos_of_test = test.chaos  # noqa: SLF001 - not for tests
        cluster.fixture_namespaces = test.fixture_namespaces
        cluster.note_namespace = partial(self._note, test)
        cluster.note_forward = partial(self._note_forward, test)
        cluster.await_applied = test.await_applied
        cluster.await_before_forward = partial(self._await_backends, test)
        cluster.node_images.progress = self.session.progress.say
        self._backups.attach(cluster)

        self._tests[cluster.name] = test
        self._clusters.append(cluster)
        cluster._fleet = self._clusters  # noqa: SLF001 - no part of the API
        cluster._expose = partial(self._expose, cluster)  # noqa: SLF001 - no part of the API

    def _expose(self, cluster: Cluster, service: Object, port: int | str) -> str:
        """Implements `Cluster.address`. The address lasts as long as the default namespace."""
        from pytest_k8sha.experiments.traffic.service_address import ServiceAddress

        __tracebackhide__ = True
        request = self.current_request()
        address = ServiceAddress(cluster, service, port)

        key = (id(request), service["metadata"]["uid"], address.entry["port"])
        if key not in self._addresses:
            stack = ExitStack()
            stack.enter_context(address.exposed())
            self._addresses[key] = address
            stack.callback(self._addresses.pop, key, None)
            request.addfinalizer(stack.close)
        return self._addresses[key].text

    def _await_backends(self, test: ClusterInTest, timeout: float) -> None:
        """Waits for the applied workloads of a cluster, and of the other clusters whose addresses it may call."""
        deadline = clock.Deadline(timeout)
        test.await_before_forward(timeout)

        for address in list(self._addresses.values()):  # a copy, because another thread may add one
            if address.cluster is not test.cluster:
                self._tests[address.cluster.name].await_before_forward(deadline.left)
                address.await_routing()

    def _note(self, test: ClusterInTest, namespace: str) -> None:
        """Notes a namespace for the test, and for a wider-scoped fixture that is being set up, until its teardown."""
        test.note_namespace(namespace)
        if self._fixture_requests and namespace not in test.fixture_namespaces:
            test.fixture_namespaces.append(namespace)
            self._fixture_requests[-1].addfinalizer(
                partial(test.fixture_namespaces.remove, namespace)
            )

    def _note_forward(self, test: ClusterInTest, pod: Object) -> None:
        """Like `_note`, for a pod that a port is forwarded to."""
        test.note_forward(pod)

        # A slice, because the set-up can end while a connection's thread is here.
        for request in self._fixture_requests[-1:]:
            entry = (request.fixturename, test, pod)
            self._fixture_forwards.append(entry)
            request.addfinalizer(partial(self._fixture_forwards.remove, entry))

    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        self._item = item
        for cluster in self._clusters:
            cluster.deleted_in_teardown = ()

        # The test may use a connection that its fixture opened before an earlier test.
        for fixture, test, pod in self._fixture_forwards:
            if fixture in getattr(item, "fixturenames", ()):
                test.note_forward(pod)

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_call(self) -> Generator[None]:
        """Fails a test that has created a backup, and never restored it."""
        __tracebackhide__ = True
        yield
        self._backups.require_restored()

    @pytest.hookimpl(tryfirst=True, specname="pytest_runtest_teardown")
    def pytest_finalize_before_fixtures(self, item: pytest.Item) -> None:
        """Lets operators finalize the objects of a test before its fixtures stop them."""
        case = case_of(item)
        if (
            case is None or case.is_bundled or not self._clusters
        ):  # bundled checks clean up themselves
            return

        from pytest_k8sha.plugin.fixture_support.fixture_helpers import Applier

        applier = getattr(item, "funcargs", {}).get("apply")
        for cluster in self._clusters:
            if self._names.get(item) in cluster.guard.namespaces:
                self._finalize(cluster, self._names[item])
            if isinstance(applier, Applier) and cluster.name == case.cluster:
                finalize(self.session, cluster, applier._outside_namespaces)  # noqa: SLF001 - no part of the API

    def _finalize(self, cluster: Cluster, namespace: str) -> None:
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

    def of(self, cluster: Cluster) -> str:
        """Returns the default namespace. Raises `UsageError` outside a test, and `NotEvaluated` if none may be
        created."""
        with self._lock:  # async tests call cluster methods from several threads
            return self._of(cluster)

    def name_for(self, owner: pytest.Item | pytest.FixtureRequest) -> str:
        """Returns the name that the namespace of a test, or of a wider-scoped fixture, has on every cluster."""
        if owner not in self._names:
            self._names[owner] = nonce("k8sha-test")
            # A test that runs again needs a new name, since its last namespace may still be terminating.
            owner.addfinalizer(partial(self._names.pop, owner))
        return self._names[owner]

    def test_folder(self) -> Path:
        """Returns the folder of the running test's file, or else the rootdir."""
        return Path(self._item.path.parent) if self._item else self.session.config.rootpath

    def current_request(self) -> pytest.FixtureRequest:
        """Returns the request of the wider-scoped fixture that is being set up, or else that of the running test."""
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

    def _of(self, cluster: Cluster) -> str:
        request = self.current_request()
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
            if (
                self._fixture_requests
            ):  # it runs before the line above, and before what the fixture depends on ends
                request.addfinalizer(partial(self._finalize, cluster, self._created[key]))
        return self._created[key]

    def _end(self, key: tuple[int, str], lifecycle: Any) -> None:
        """Deletes a namespace that `_of` created, by running its generator to the end."""
        del self._created[key]
        next(lifecycle, None)
