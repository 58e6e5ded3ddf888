"""Connects a cluster's methods to the calling test: its namespaces, its traffic and its report."""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.methods.outside_test import CALL_IN_TEST, no_test_error
from pytest_k8sha.clusters.methods.resilience_verbs import (
    DATABASE_CHECKS,
    FaultInjector,
    TrafficSpec,
    TrafficStats,
)
from pytest_k8sha.clusters.verbs.timeouts import READY_TIMEOUT
from pytest_k8sha.core.assertions.blocks import must_enter
from pytest_k8sha.core.errors import (
    ImpactRefused,
    Inconclusive,
    NotEvaluated,
    UsageError,
)
from pytest_k8sha.core.model import Impact
from pytest_k8sha.experiments.traffic.applied_workloads import await_ready, is_awaited, is_custom
from pytest_k8sha.plugin.fixture_support import chaos_marker
from pytest_k8sha.plugin.item_state import case_of, judge_of, needs_of, uses_chaos

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.dependencies.edges import Edge
    from pytest_k8sha.clusters.methods.write_verbs import Writes, WritesSpec
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.calls.proxy import Proxy
    from pytest_k8sha.experiments.traffic.traffic import Traffic
    from pytest_k8sha.plugin.fixture_support.chaos_fixture import Chaos
    from pytest_k8sha.plugin.session import Session

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

CHECK_START = 40.0
"""Seconds for the applied workloads to become ready before checks that inject no fault."""
DATABASE_START = 20.0
"""Seconds for a database to elect a primary and replicate, once its pods are ready."""
NOT_READY = "workloads that did not become ready"


@contextmanager
def _never_skipped(verb: str) -> Iterator[None]:
    """Turns `NotEvaluated` into `Inconclusive`, so that a fault that cannot be injected does not skip the test."""
    try:
        yield
    except NotEvaluated as error:  # pytest would skip the test, and CI would stay green
        raise Inconclusive(f"`{verb}` injected no fault: {error}") from None


@dataclass
class ClusterInTest:
    """Connects one cluster to the running test. ``item`` returns that test, or None. All clusters share
    ``running_traffic``, so a fault on one cluster is marked on the traffic to every cluster."""

    session: Session
    cluster: Cluster
    item: Callable[[], Any]
    running_traffic: list[Traffic]
    fixture_namespaces: list[str] = field(default_factory=list)
    """The namespaces of the active fixtures that outlive a test."""
    _proxy: Proxy | None = None
    _active_fault: str = ""

    def note_namespace(self, namespace: str) -> None:
        """Notes a namespace that an ordinary test used. Checks evaluate it, and a failure shows its state."""
        case = case_of(self.item()) if self.item() else None
        if case and case.spec is None:
            case.used.setdefault(self.cluster.name, {})[namespace] = None

    def note_forward(self, pod: Object) -> None:
        """Notes a pod that a port was forwarded to, so that a failure of the running test shows its log."""
        item = self.item()
        case = case_of(item) if item else None
        if case is None:
            return

        # The logs of other people's namespaces stay out of the report.
        namespace = pod["metadata"]["namespace"]
        if namespace not in [*case.namespaces_on(self.cluster.name), *self.fixture_namespaces]:
            return

        latest = (namespace, pod["metadata"]["name"])
        earlier = case.forwarded.get(self.cluster.name, [])
        case.forwarded[self.cluster.name] = list(dict.fromkeys([latest, *earlier]))

    def _namespaces_with_fixtures(self) -> list[str]:
        """Returns the namespaces of the running test, and of the active fixtures that outlive it."""
        return [*self._namespaces(), *self.fixture_namespaces]

    def _namespaces(self) -> list[str]:
        """Returns the namespaces that the running test has used on this cluster."""
        case = case_of(self._request.node)
        return case.namespaces_on(self.cluster.name) if case else []

    @property
    def _request(self) -> Any:
        """The fixture request of the running test. Raises `UsageError` if no test is running."""
        request = getattr(self.item(), "_request", None)
        if not request:
            raise no_test_error(CALL_IN_TEST)
        return request

    def traffic(self, spec: TrafficSpec) -> AbstractContextManager[TrafficStats]:
        """Implements `Cluster.traffic`: sends requests during the block, and reports them with the test."""
        return must_enter("cluster.traffic", self._traffic(spec))

    @contextmanager
    def _traffic(self, spec: TrafficSpec) -> Iterator[TrafficStats]:
        from pytest_k8sha.experiments.traffic.traffic import Traffic
        from pytest_k8sha.plugin.fixture_support.fixture_helpers import prober

        objective = chaos_marker.with_marker_objective(self._request.node, spec.objective)
        traffic = Traffic(self.cluster, replace(spec, objective=objective))
        request = self._request
        with traffic.running(
            prober(self.session, request, enforced=False), judge_of(request.node), self._namespaces
        ) as users:
            self.running_traffic.append(traffic)
            try:
                with chaos_marker.measured_block(request.node, self.cluster):
                    yield users
            finally:
                self.running_traffic.remove(traffic)

    def faults(self, verb: str) -> AbstractContextManager[FaultInjector]:
        """Returns a context manager that yields the fault injector. ``verb`` names the calling method in errors."""
        return must_enter(f"cluster.{verb}", self._faults(verb))

    @contextmanager
    def _faults(self, verb: str) -> Iterator[FaultInjector]:
        from pytest_k8sha.experiments.faults.blocks.faults import WorkloadFaults

        self._permit(verb, Impact.DISRUPT)
        if self._active_fault:
            raise UsageError(
                f"`{verb}` cannot start during `{self._active_fault}`: a cluster has one fault at a time",
                remedy="put one fault after the other",
            )

        self._active_fault = verb
        try:
            with _never_skipped(verb):
                yield WorkloadFaults(self.cluster, self.running_traffic)
        finally:
            self._active_fault = ""

    def writes(self, spec: WritesSpec) -> Writes:
        """Implements `Cluster.writes`: writes during the block, and reports the lost writes with the test."""
        from pytest_k8sha.experiments.writes.result import MeasuredWrites
        from pytest_k8sha.plugin.fixture_support.write_stores import WriteStores

        stores = WriteStores(self.session, self.cluster, spec, self._namespaces_with_fixtures)
        self._permit("writes", Impact.EXERCISE)

        judge = judge_of(self._request.node)
        return MeasuredWrites(
            stores.opened(),
            judge,
            objective=spec.objective,
            rate=spec.rate,
            timeout=spec.timeout,
            around_block=chaos_marker.measured_block(self._request.node, self.cluster),
        )

    def chaos(self) -> Chaos:
        """Implements `Cluster.chaos`."""
        item = self._request.node
        if not uses_chaos(item):  # such a test has the cluster to itself already
            self._permit("chaos", Impact.DISRUPT)
        return chaos_marker.chaos_on(self.session, item, self.cluster)

    def proxy(self, verb: str, namespaces: Iterable[str]) -> Proxy:
        """Returns the test's proxy. It runs until the test ends, because open connections end with it."""
        from pytest_k8sha.experiments.calls.proxy import Proxy

        self._permit(verb, Impact.DISRUPT)
        self.cluster.require_real_pods(verb)
        if self._proxy is None:
            self._proxy = Proxy(self.cluster)
            self._request.addfinalizer(self._stop_proxy)

        self._proxy.add_namespaces([*filter(None, namespaces), *self.ready_namespaces()])
        return self._proxy

    def _stop_proxy(self) -> None:
        proxy = self._proxy
        self._proxy = None
        if proxy:
            proxy.stop()

    def ready_namespaces(self) -> list[str]:
        """Returns the namespaces of the test and of its fixtures, once the workloads that they applied are ready."""
        namespaces = self._namespaces_with_fixtures()
        self._await_workloads(namespaces)
        return namespaces

    def break_calls(self, faults: tuple[str, ...], namespace: str) -> AbstractContextManager[None]:
        """Implements `Cluster.break_calls`: injects faults into calls during the block, and requires an effect."""
        return must_enter("cluster.break_calls", self._break_calls(faults, namespace))

    @contextmanager
    def _break_calls(self, lines: tuple[str, ...], namespace: str) -> Iterator[None]:
        from pytest_k8sha.experiments.calls.engine import require_effect
        from pytest_k8sha.experiments.calls.fault import CallFault
        from pytest_k8sha.experiments.probes.fault_events import announced

        faults = list(map(CallFault.parse, lines))
        proxy = self.proxy("break_calls", [namespace])
        since = len(proxy.calls())
        with (
            _never_skipped("break_calls"),
            announced(self.cluster.name, " and ".join(lines)) as event,
            proxy.injected(faults),
        ):
            event.injected()
            yield
            event.before_undo()

        require_effect(faults, proxy.calls(since))

    def observe_calls(self, namespace: str) -> AbstractContextManager[set[str]]:
        """Implements `Cluster.observe_calls`. The set that it yields is filled when the block ends."""
        return must_enter("cluster.observe_calls", self._observe_calls(namespace))

    @contextmanager
    def _observe_calls(self, namespace: str) -> Iterator[set[str]]:
        proxy = self.proxy("observe_calls", [namespace])
        names = set[str]()
        since = len(proxy.calls())
        proxy.open = set()
        with _never_skipped("observe_calls"), proxy.observing():
            yield names

        observed = proxy.open | {call.dependency for call in proxy.calls(since)}
        names.update(map(str, observed))
        self.record_edges(
            [proxy.edge(dependency, self._request.node.nodeid) for dependency in sorted(observed)]
        )

    def record_edges(self, edges: list[Edge]) -> None:
        """Adds observed edges to the dependency map, beside those that their callers' namespaces declare."""
        from pytest_k8sha.plugin.recording import dependencies

        namespaces = self._proxy.application.namespaces if self._proxy else []
        self.cluster.snapshot.forget()
        dependencies.record_edges(self.session, self.cluster, edges, namespaces)

    def check(self, ids: tuple[str, ...], namespace: str, optional: Collection[str] = ()) -> None:
        """Implements `Cluster.check`: runs bundled checks once the workloads that the test applied are ready."""
        from pytest_k8sha.plugin.fixture_support import inline_checks

        checks = [inline_checks.find(check_id) for check_id in ids]
        for check in checks:
            self._permit(check.spec.id, check.spec.impact)

        disrupts = any(check.spec.impact is Impact.DISRUPT for check in checks)
        if namespace:
            namespaces = [namespace]
        else:
            namespaces = self._namespaces() or [self.cluster.namespace]
            if disrupts:
                self._require_own(namespaces)

        objects = self.cluster.applied_objects.take([*namespaces, *self._namespaces()])
        timeout = READY_TIMEOUT if disrupts else CHECK_START
        not_ready = await_ready(self.cluster, filter(is_awaited, objects), timeout)
        if objects and set(ids) & set(DATABASE_CHECKS):
            not_ready += self._await_databases(objects, namespaces)

        preface = self._report_not_ready(not_ready)
        inline_checks.run(
            checks, self.session, self.cluster, namespaces, self._request, optional, preface=preface
        )

    def _require_own(self, namespaces: list[str]) -> None:
        """Raises `UsageError` for a namespace that this run did not create."""
        for name in namespaces:
            if not self.cluster.guard.owns(name):
                raise UsageError(
                    "the check would disrupt every workload of a namespace that this run did not create",
                    value=name,
                    remedy="pass namespace=… if that is intended",
                )

    def _await_databases(self, objects: list[Any], namespaces: list[str]) -> list[dict[str, str]]:
        """Waits until the applied databases replicate. Returns the custom resources that did not become ready."""
        from pytest_k8sha.plugin.fixture_support import inline_checks

        # A database is formed after its pods are ready. An operator or a Job may have to do that, or create them.
        custom = [obj for obj in objects if is_custom(obj)]
        has_job = any(obj["kind"] == "Job" for obj in objects)
        timeout = READY_TIMEOUT if custom or has_job else DATABASE_START

        inline_checks.await_databases(
            self.session, self.cluster, namespaces, self._request, timeout
        )
        return await_ready(self.cluster, custom, READY_TIMEOUT)

    def await_applied(self) -> str:
        """Waits for the workloads that the test and its fixtures have applied. Returns a line for each that did not
        become ready. That is no error, since a test may apply a broken workload on purpose."""
        namespaces = self._namespaces_with_fixtures() if self.item() else []
        return self._await_workloads(namespaces)

    def await_before_forward(self, timeout: float) -> None:
        """Like `await_applied`, for a port-forward."""
        if not self.item():
            return

        # A later check or fault still waits by itself: it may allow more time, and also waits for databases.
        objects = self.cluster.applied_objects.peek(self._namespaces_with_fixtures())
        not_ready = await_ready(self.cluster, filter(is_awaited, objects), timeout)
        self._report_not_ready(not_ready)

        # pytest hides the log of a test that passes, which would leave the delay unexplained.
        for row in not_ready:
            self.session.progress.say(
                f"{self.cluster.name}: continuing although {row['workload']} is not ready; "
                "if that is intended, pass wait_ready=False to skip the wait"
            )

    def _await_workloads(self, namespaces: list[str]) -> str:
        objects = self.cluster.applied_objects.take(namespaces)
        not_ready = await_ready(self.cluster, filter(is_awaited, objects), READY_TIMEOUT)
        return self._report_not_ready(not_ready)

    def _report_not_ready(self, not_ready: list[dict[str, str]]) -> str:
        """Adds the workloads that did not become ready to the test's result, logs them, and returns that text."""
        text = "\n".join(
            f"{row['workload']} did not become ready: {row['state']}" for row in not_ready
        )
        if not_ready:
            judge = judge_of(self._request.node)
            rows = [*judge.tables.get(NOT_READY, []), *not_ready]
            latest_rows = {row["workload"]: row for row in rows}
            judge.table(NOT_READY, list(latest_rows.values()))
            logging.getLogger(__name__).warning("%s", text)
        return text

    def _permit(self, action: str, impact: Impact) -> None:
        """Raises if an action exceeds the cluster's impact ceiling, or would disrupt the tests of other workers."""
        cluster = self.cluster
        if impact > cluster.ceiling:
            raise ImpactRefused(
                f"`{action}` has the impact {impact}, but the impact ceiling of {cluster.name} is {cluster.ceiling}",
                remedy=f'raise its ceiling, or skip the test on it with the marker k8sha_impact("{impact}")',
            )

        if impact is not Impact.DISRUPT or self.session.role != "worker":
            return
        if needs_of(self._request.node).impact is not Impact.DISRUPT:
            raise UsageError(
                f"`{action}` would disrupt the tests that other workers run on cluster {cluster.name}",
                remedy='@pytest.mark.k8sha_impact("disrupt") gives the test exclusive use of the cluster',
            )
