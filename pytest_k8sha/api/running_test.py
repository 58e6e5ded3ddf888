"""What the methods of `Cluster` need from the test that calls them."""

from __future__ import annotations

import logging
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from pytest_k8sha.clusters.verbs.timeouts import READY_TIMEOUT
from pytest_k8sha.core.errors import ImpactRefused, Inconclusive, NotEvaluated, UsageError
from pytest_k8sha.core.model import Impact
from pytest_k8sha.experiments.traffic.applied_workloads import await_ready, is_awaited

if TYPE_CHECKING:
    from pytest_k8sha.api.chaos import ChaosState
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.dependencies.edges import Edge
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.core.assertions.answers import YesOrNo
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.backups.namespaces.method import SavedNamespace
    from pytest_k8sha.experiments.calls.proxy import Proxy
    from pytest_k8sha.experiments.databases.database import Database
    from pytest_k8sha.experiments.traffic.service_address import ServiceAddress
    from pytest_k8sha.experiments.traffic.traffic import Traffic

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

NOT_READY = "workloads that did not become ready"


class Scope(Protocol):
    """The lifetime of a test or of a fixture, as pytest's ``request`` describes it."""

    @property
    def scope(self) -> str:
        """``function`` for a test, and otherwise the scope of the fixture."""

    def addfinalizer(self, finalizer: Callable[[], object]) -> None: ...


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


class RunningTest(ABC):
    """Stands for whichever test is running. A process has one, which all clusters of the fleet share.

    The plugin implements the abstract methods. Those that need a test raise `UsageError` if none is running.
    """

    def __init__(self) -> None:
        self.clusters: list[ConnectedCluster] = []
        self.traffic: list[Traffic] = []
        """The running traffic. A fault on one cluster is marked on the traffic to every cluster."""
        self.addresses: dict[tuple[int, str, int], ServiceAddress] = {}
        """The results of `Cluster.address`, by scope, uid of the Service, and port."""
        self.backups: dict[str, OpenBackup] = {}
        """The backups that can be restored, by name."""
        self.proxies: dict[str, Proxy] = {}
        """The running proxies for calls, by the name of their cluster."""
        self.results: list[YesOrNo] = []
        """The results of `may` and `can_reach`, which the test must use."""
        self.chaos_marker: ChaosState | None = None
        """Set during a test function that leaves its experiments to the marker ``chaos``."""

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

    def namespaces_with_fixtures(self, cluster: ConnectedCluster) -> list[str]:
        """Returns the namespaces of the test, and of the active fixtures that outlive it."""
        return [*self.namespaces_on(cluster), *cluster.fixture_namespaces]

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
        if not self.is_running:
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
        of_marker = self.marker_objective
        if not of_marker or of_marker == objective:
            return objective
        return f"{objective}, {of_marker}" if objective else of_marker

    @contextmanager
    def measured_block(self, cluster: ConnectedCluster) -> Iterator[None]:
        """Wraps the body of a block of traffic or writes, and runs the marker's experiments at its end if they are
        due."""
        marker = self.chaos_marker
        if marker and marker.is_under_fault:
            raise UsageError(
                "the marker chaos injected its fault before this measurement started, which would miss it",
                remedy="add the fixture `chaos` to the test, and call chaos.run() inside this block",
            )

        yield
        if marker and marker.pending:
            marker.on(cluster, self.judge, self).run()

    # The test, and its lifetime

    @property
    @abstractmethod
    def is_running(self) -> bool: ...

    @property
    @abstractmethod
    def nodeid(self) -> str: ...

    @property
    @abstractmethod
    def shares_clusters(self) -> bool:
        """Whether other workers run tests on the same clusters meanwhile."""

    @property
    @abstractmethod
    def marker_objective(self) -> str | None:
        """The objective of the marker ``chaos``."""

    @property
    @abstractmethod
    def failed_tests(self) -> int:
        """The number of tests that have failed in this process."""

    @property
    @abstractmethod
    def scope(self) -> Scope:
        """The wider-scoped fixture that is being set up, or else the test."""

    @abstractmethod
    def at_teardown(self, finalizer: Callable[[], object]) -> None:
        """Has a function called when the test ends, even if a wider-scoped fixture is being set up."""

    @abstractmethod
    def chaos_state(self) -> ChaosState: ...

    # Its namespaces

    @abstractmethod
    def default_namespace(self, cluster: ConnectedCluster) -> str:
        """Returns the namespace of `scope`, which is created on first use. Raises `NotEvaluated` if none may be
        created."""

    @abstractmethod
    def namespaces_on(self, cluster: ConnectedCluster) -> list[str]:
        """Returns the namespaces that the test has used on a cluster."""

    @abstractmethod
    def note_namespace(self, cluster: ConnectedCluster, namespace: str) -> None:
        """Notes a namespace that the test uses. Checks evaluate it, and a failure shows its state."""

    @abstractmethod
    def before_apply(
        self, cluster: ConnectedCluster, resource: Resource, name: str, namespace: str
    ) -> None:
        """Arranges to undo the change of an object in a tenant's namespace when `scope` ends."""

    # Its report

    @property
    @abstractmethod
    def judge(self) -> Judge: ...

    @abstractmethod
    def say(self, text: str, *, section: str = "") -> None:
        """Shows progress. With a ``section``, the report of a failure has the text too, under that title."""

    @abstractmethod
    def warn(self, text: str) -> None: ...

    @abstractmethod
    def leave(self, what: str, cluster: ConnectedCluster, error: Exception) -> None:
        """Reports something that could not be removed. That changes no verdict."""

    @abstractmethod
    def note_forward(self, cluster: ConnectedCluster, pod: Object) -> None:
        """Notes a pod that a port is forwarded to, so that a failure shows its log."""

    @abstractmethod
    def new_sample_file(self) -> Path | None:
        """Returns a path next to the record for the samples of a probe, if the run has a record."""

    @abstractmethod
    def record_edges(
        self, cluster: ConnectedCluster, edges: list[Edge], namespaces: Collection[str]
    ) -> None:
        """Adds observed edges to the dependency map, beside those that the workloads of ``namespaces`` declare."""

    # What needs the hooks and fixtures of pytest

    @abstractmethod
    def databases_in(self, cluster: ConnectedCluster, namespace: str) -> list[Database]:
        """Returns the databases of a namespace, with those that the restore plan declares or a plugin finds."""

    @abstractmethod
    def run_checks(
        self,
        cluster: ConnectedCluster,
        ids: tuple[str, ...],
        namespace: str,
        optional: Collection[str] = (),
    ) -> None:
        """Runs checks as `Cluster.check` describes. An ``optional`` one may skip all of its subjects."""
