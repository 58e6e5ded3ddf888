"""The state of the test that calls the methods of `Cluster`. The plugin fills it, and reads it for the report."""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from pytest_k8sha.clusters.verbs.timeouts import READY_TIMEOUT
from pytest_k8sha.core.errors import (
    ImpactRefused,
    Inconclusive,
    K8shaError,
    NotEvaluated,
    UsageError,
)
from pytest_k8sha.core.model import Impact, nonce
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.traffic.applied_workloads import await_ready, is_awaited
from pytest_k8sha.models.tenants.applied_changes import AppliedChange

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.dependencies.edges import Edge
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.core.assertions.answers import YesOrNo
    from pytest_k8sha.core.catalogue.declaration import CheckSpec
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.namespaces.method import SavedNamespace
    from pytest_k8sha.experiments.calls.proxy import Proxy
    from pytest_k8sha.experiments.databases.database import Database
    from pytest_k8sha.experiments.faults.abort import Abort
    from pytest_k8sha.experiments.faults.engines.registry import Engines
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec
    from pytest_k8sha.experiments.traffic.service_address import ServiceAddress
    from pytest_k8sha.experiments.traffic.service_route import ServiceRoute

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

NOT_READY = "workloads that did not become ready"


class Scope(Protocol):
    """The lifetime of a test or of a fixture, as pytest's ``request`` describes it."""

    @property
    def scope(self) -> str:
        """``function`` for a test, and otherwise the scope of the fixture."""

    @property
    def fixturename(self) -> str | None: ...

    @property
    def fixturenames(self) -> list[str]:
        """The fixtures that have been requested so far, also indirectly."""

    def addfinalizer(self, finalizer: Callable[[], object]) -> None: ...


class NamespaceUse(NamedTuple):
    """A namespace that a test or a fixture has used, with the name of its cluster."""

    cluster: str
    namespace: str


@dataclass(kw_only=True)
class Attempt:
    """What one attempt of a test has used and found. ``cluster`` is empty when it runs on none or across all."""

    spec: CheckSpec | None
    cluster: str
    judged: bool
    """The verdict comes from the judge: a check, or a test that uses the fixture `judge`."""
    judge: Judge = field(default_factory=Judge)
    namespaces: list[str] = field(default_factory=list)
    """Namespaces that the test uses, for the diagnostics."""
    used: dict[str, dict[str, None]] = field(default_factory=dict)
    """The namespaces in which each cluster's methods were called, as ordered sets."""
    uses: set[NamespaceUse] = field(default_factory=set)
    """The namespaces that its checks evaluate, besides those of the wider-scoped fixtures that it requests."""
    forwarded: dict[str, list[tuple[str, str]]] = field(default_factory=dict)
    """By cluster, the namespace and name of each pod that a port was forwarded to, the latest first."""

    def namespaces_on(self, cluster: str) -> list[str]:
        """Returns the namespaces of the test on one cluster."""
        created = self.namespaces if cluster == self.cluster else []
        used = self.used.get(cluster, {})
        return list(dict.fromkeys([*created, *used]))


@dataclass(frozen=True)
class Wanted:
    """The arguments of the marker ``chaos``."""

    orders: tuple[ExperimentSpec, ...] = ()
    objective: str | None = None
    abort: Abort | None = None
    paths: tuple[Path, ...] = ()
    """The files of ``orders``. They are read again once the test's namespace is known."""


@dataclass
class ChaosState:
    """The experiments that one attempt of a test has asked for and run, on all its clusters."""

    wanted: Wanted = Wanted()
    engines: Engines = field(default_factory=dict)
    compare: bool = False
    """Whether the traffic is also measured without the fault."""
    has_fixture: bool = False
    is_left_to_marker: bool = False
    """Set during a test function that does not run the marker's experiments itself."""
    is_under_fault: bool = False
    """Whether the marker's experiment runs around the test function."""
    injected: set[str] = field(default_factory=set)
    """The names of the experiments whose effect was measured."""
    by_cluster: dict[Any, Any] = field(default_factory=dict)
    """The `Chaos` of each cluster and bound namespace."""

    @property
    def pending(self) -> list[str]:
        """The names of the marker's experiments that have not run."""
        return [order.name for order in self.wanted.orders if order.name not in self.injected]


@dataclass
class OpenBackup:
    """A backup that can still be restored."""

    saved: SavedNamespace
    is_of_default_namespace: bool
    outlives_test: bool
    is_restored: bool = False
    has_failed_restore: bool = False

    def require_restored(self) -> None:
        if not self.is_restored:
            raise UsageError(
                f"the backup of namespace {self.saved.content.namespace} was never restored, so it was not tested",
                remedy="pass it to cluster.restore(…)",
            )


@contextmanager
def never_skipped(verb: str) -> Iterator[None]:
    """Turns `NotEvaluated` into `Inconclusive`, so that a fault that cannot be injected does not skip the test."""
    try:
        yield
    except NotEvaluated as error:  # pytest would skip the test, and CI would stay green
        raise Inconclusive(f"`{verb}` injected no fault: {error}") from None


@dataclass(eq=False)
class RunningTest:
    """Stands for whichever test is running. A process has one, which all clusters of the fleet share."""

    # What only the plugin can do, with pytest's terminal, hooks and fixtures, or with the record.
    say: Callable[[str], None]
    """Shows progress."""
    warn: Callable[[str], None]
    leave: Callable[[str, str, Exception], None]
    """Reports what could not be removed, with its cluster and the error. That changes no verdict."""
    record_edges: Callable[[ConnectedCluster, list[Edge], Collection[str]], None]
    """Adds observed edges to the dependency map, beside those that the workloads of the namespaces declare."""
    databases_in: Callable[[ConnectedCluster, str], list[Database]]
    """Returns the databases of a namespace, with those that the restore plan declares or a plugin finds."""
    run_checks: Callable[[Any, tuple[str, ...], str, Collection[str]], None]
    """Runs checks on a cluster and a namespace, as `Cluster.check` does. The last ones may skip all subjects."""

    # The run
    clusters: list[ConnectedCluster] = field(default_factory=list)
    tenant_namespaces: Collection[tuple[str, str]] = ()
    """The cluster and the name of each namespace of a tenant. All tests share them."""
    sample_folder: Path | None = None
    failed_tests: int = 0

    # The test
    request: Scope | None = None
    """None between two tests."""
    fixture_requests: list[Scope] = field(default_factory=list)
    """The wider-scoped fixtures that are being set up, the innermost last."""
    attempt: Attempt | None = None
    """None for a test that has no fixture of the plugin."""
    nodeid: str = ""
    folders: Sequence[Path] = ()
    """Where a relative path is looked up."""
    shares_clusters: bool = False
    """Whether other workers run tests on the same clusters meanwhile."""
    undoes_tenant_changes: bool = False
    chaos: ChaosState = field(default_factory=ChaosState)

    # What the test and its fixtures have started
    routes: list[ServiceRoute] = field(default_factory=list)
    """Those of the running traffic."""
    addresses: dict[tuple[int, str, int], ServiceAddress] = field(default_factory=dict)
    """The results of `Cluster.address`, by scope, uid of the Service, and port."""
    backups: dict[str, OpenBackup] = field(default_factory=dict)
    """The backups that can be restored, by name."""
    proxies: dict[str, Proxy] = field(default_factory=dict)
    """The running proxies for calls, by the name of their cluster."""
    results: list[YesOrNo] = field(default_factory=list)
    """The results of `may` and `can_reach`, which the test must use."""
    restore_log: list[str] = field(default_factory=list)
    """Lines that the report of a failure shows."""
    fixture_forwards: list[tuple[str | None, ConnectedCluster, Object]] = field(
        default_factory=list
    )
    """The pods that active wider-scoped fixtures forward a port to, each with the fixture's name."""
    fixture_uses: dict[Scope, set[NamespaceUse]] = field(default_factory=dict)
    """The namespaces that each active wider-scoped fixture has used. It is set up for only one of its tests."""
    once_uses: list[set[NamespaceUse]] = field(default_factory=list)
    """The same for each set-up of `Cluster.once` that is running."""

    def require_request(self) -> Scope:
        """Returns the lifetime of the test, even if a wider-scoped fixture is being set up."""
        if self.request is None:
            raise UsageError(
                "no test is running", remedy="call this in a test, or while a fixture is set up"
            )
        return self.request

    @property
    def scope(self) -> Scope:
        """The wider-scoped fixture that is being set up, or else the test."""
        if self.fixture_requests:
            return self.fixture_requests[-1]
        if self.request is None:
            raise UsageError(
                "no test is running, so there is no default namespace", remedy="pass namespace=…"
            )
        return self.request

    @property
    def judge(self) -> Judge:
        self.require_request()
        return self.attempt.judge if self.attempt else Judge()

    def new_sample_file(self) -> Path | None:
        """Returns a path next to the record for the samples of a probe, if the run has a record."""
        return self.sample_folder / f"{nonce('probe')}.jsonl" if self.sample_folder else None

    def permit(self, cluster: ConnectedCluster, action: str, impact: Impact) -> None:
        """Raises if an action exceeds the cluster's impact ceiling, or would disrupt the tests of other workers."""
        if impact > cluster.ceiling:
            raise ImpactRefused(
                f"`{action}` has the impact {impact}, but the impact ceiling of {cluster.name} is {cluster.ceiling}",
                remedy=f'raise its ceiling, or skip the test on it with the marker k8sha_impact("{impact}")',
            )

        if impact is Impact.DISRUPT and self.shares_clusters:
            raise UsageError(
                f"`{action}` would disrupt the tests that other workers run on cluster {cluster.name}",
                remedy='@pytest.mark.k8sha_impact("disrupt") gives the test exclusive use of the cluster',
            )

    def namespaces_on(self, cluster: ConnectedCluster) -> list[str]:
        """Returns the namespaces that the test has used on a cluster, and the one that the cluster is bound to."""
        used = self.attempt.namespaces_on(cluster.name) if self.attempt else []
        return list(dict.fromkeys(filter(None, [cluster.bound_namespace, *used])))

    def namespaces_with_fixtures(self, cluster: ConnectedCluster) -> list[str]:
        """Returns the namespaces of the test, and of the active fixtures that outlive it."""
        return [*self.namespaces_on(cluster), *cluster.fixture_namespaces]

    def namespaces_to_check(self, cluster: ConnectedCluster) -> list[str]:
        """Returns the namespaces that the test has used, itself or through the fixtures that it requests."""
        requested = self.require_request().fixturenames
        uses = set(self.attempt.uses if self.attempt else ())
        for fixture, of_fixture in self.fixture_uses.items():
            if fixture.fixturename in requested:
                uses |= of_fixture

        names = sorted(use.namespace for use in uses if use.cluster == cluster.name)
        return list(dict.fromkeys([*self.namespaces_on(cluster), *names]))

    def ready_namespaces(self, cluster: ConnectedCluster) -> list[str]:
        """Returns the namespaces of the test and of its fixtures, once the workloads that they applied are ready."""
        self.await_applied(cluster)
        return self.namespaces_with_fixtures(cluster)

    def await_applied(self, cluster: ConnectedCluster) -> str:
        """Waits for the workloads that the test and its fixtures have applied. Returns a line for each that did not
        become ready."""
        objects = cluster.applied_objects.take(self.namespaces_with_fixtures(cluster))
        not_ready = await_ready(cluster, filter(is_awaited, objects), READY_TIMEOUT)
        return self.report_not_ready(not_ready)

    def await_backends(self, cluster: ConnectedCluster, timeout: float) -> None:
        """Like `await_applied`, for a port-forward."""
        if self.request is None:
            return

        # A later check or fault still waits by itself: it may allow more time, and also waits for databases.
        objects = cluster.applied_objects.peek(self.namespaces_with_fixtures(cluster))
        not_ready = await_ready(cluster, filter(is_awaited, objects), timeout)
        self.report_not_ready(not_ready)

        # pytest hides the log of a test that passes, which would leave the delay unexplained.
        for row in not_ready:
            self.say(
                f"{cluster.name}: continuing although {row['workload']} is not ready; "
                "if that is intended, pass wait_ready=False to skip the wait"
            )

    def report_not_ready(self, not_ready: list[dict[str, str]]) -> str:
        """Adds the workloads that did not become ready to the test's result, logs them, and returns that text."""
        text = "\n".join(
            f"{row['workload']} did not become ready: {row['state']}" for row in not_ready
        )
        if not_ready:
            judge = self.judge
            rows = [*judge.tables.get(NOT_READY, []), *not_ready]
            latest_rows = {row["workload"]: row for row in rows}
            judge.table(NOT_READY, list(latest_rows.values()))
            logging.getLogger(__name__).warning("%s", text)
        return text

    def with_marker_objective(self, objective: str | None) -> str | None:
        """Returns the objective of the test's traffic: its own clauses, and those of the marker ``chaos``. The traffic
        refuses two limits for one figure."""
        of_marker = self.chaos.wanted.objective
        if not of_marker or of_marker == objective:
            return objective
        return f"{objective}, {of_marker}" if objective else of_marker

    def note_use(self, cluster: str, namespace: str) -> None:
        """Notes a namespace for the checks of this test, and of each later one that shares what is being set up."""
        use = NamespaceUse(cluster, namespace)
        if self.attempt:
            self.attempt.uses.add(use)

        for uses in self.once_uses:
            uses.add(use)

        for fixture in self.fixture_requests:
            if fixture not in self.fixture_uses:
                self.fixture_uses[fixture] = set()
                fixture.addfinalizer(partial(self.fixture_uses.pop, fixture))
            self.fixture_uses[fixture].add(use)

    def note_namespace(self, cluster: ConnectedCluster, namespace: str) -> None:
        """Like `note_use`. Besides, faults may select its workloads, and a failure shows its state."""
        self.note_use(cluster.name, namespace)
        if self.attempt and self.attempt.spec is None:
            self.attempt.used.setdefault(cluster.name, {})[namespace] = None

        # A wider-scoped fixture uses it until its own teardown.
        if self.fixture_requests and namespace not in cluster.fixture_namespaces:
            cluster.fixture_namespaces = (*cluster.fixture_namespaces, namespace)
            self.scope.addfinalizer(partial(_forget_fixture_namespace, cluster, namespace))

    def note_forward(self, cluster: ConnectedCluster, pod: Object) -> None:
        """Notes a pod that a port is forwarded to, so that a failure shows its log."""
        attempt = self.attempt
        namespace = pod["metadata"]["namespace"]

        # The logs of other people's namespaces stay out of the report.
        used = attempt.namespaces_on(cluster.name) if attempt else []
        if attempt and namespace in {*used, *cluster.fixture_namespaces}:
            latest = (namespace, pod["metadata"]["name"])
            earlier = attempt.forwarded.get(cluster.name, [])
            attempt.forwarded[cluster.name] = list(dict.fromkeys([latest, *earlier]))

        # A slice, because the set-up can end while a connection's thread is here.
        for request in self.fixture_requests[-1:]:
            entry = (request.fixturename, cluster, pod)
            self.fixture_forwards.append(entry)
            request.addfinalizer(partial(self.fixture_forwards.remove, entry))

    def before_apply(
        self, cluster: ConnectedCluster, resource: Resource, name: str, namespace: str
    ) -> None:
        """Arranges to undo the change of an object in a tenant's namespace when `scope` ends."""
        affected = name if resource.kind.qualified == "namespaces" else namespace
        if not self.undoes_tenant_changes or (cluster.name, affected) not in self.tenant_namespaces:
            return

        # What a session fixture applies ends with the run. Until then, other workers may need it.
        if self.scope.scope != "session":
            change = AppliedChange(cluster, resource, name, namespace)
            self.scope.addfinalizer(partial(self._undo, cluster, change))

    def _undo(self, cluster: ConnectedCluster, change: AppliedChange) -> None:
        try:
            change.undo()
        except K8shaError as error:
            self.leave(str(change), cluster.name, error)


def _forget_fixture_namespace(cluster: ConnectedCluster, namespace: str) -> None:
    cluster.fixture_namespaces = [name for name in cluster.fixture_namespaces if name != namespace]
