"""Turns the arguments of `Cluster.writes` into the stores that it writes to."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.cluster import ConnectedCluster
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.safety.free_text import mask_output
from pytest_k8sha.experiments.databases import selection, write_store
from pytest_k8sha.experiments.databases.database import await_primary, table_name
from pytest_k8sha.experiments.databases.pod_database import PodDatabase, require_read_only_replicas
from pytest_k8sha.experiments.faults.blocks.lost_cluster import briefly_frozen, can_freeze
from pytest_k8sha.experiments.probes.fault_scope.watch import FaultWatch
from pytest_k8sha.experiments.traffic.applied_workloads import await_ready, is_custom
from pytest_k8sha.experiments.traffic.service_route import await_termination
from pytest_k8sha.experiments.writes.continuous import WritesSetup
from pytest_k8sha.experiments.writes.functions import Entries, FunctionStore, require_function
from pytest_k8sha.experiments.writes.queues import DUPLICATES, REORDERING, Consumer, QueueStore
from pytest_k8sha.experiments.writes.store import TimedStore

if TYPE_CHECKING:
    from pytest_k8sha.experiments.databases.database import Database

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

type _Stores = Sequence[FunctionStore | write_store.DatabaseStore]


@dataclass(frozen=True)
class WritesSpec:
    """The arguments of `Cluster.writes` that describe the stores."""

    write: Any
    read: Any
    namespace: str
    standby: Any
    timeout: float
    consumes: bool = False
    allow: Any = ()


@dataclass
class WriteStores:
    """Raises `UsageError` for invalid arguments. ``namespaces`` returns those that the test uses on ``cluster``."""

    cluster: ConnectedCluster
    spec: WritesSpec
    namespaces: Callable[[], Sequence[str]]
    databases_in: Callable[[ConnectedCluster, str], list[Database]]

    def __post_init__(self) -> None:
        spec = self.spec
        if spec.standby is not None and not isinstance(spec.standby, ConnectedCluster):
            remedy = 'pass one of the fleet, such as fleet["west"]'
            raise UsageError("the standby is no cluster", value=spec.standby, remedy=remedy)
        if spec.standby and spec.standby.name == self.cluster.name:
            raise UsageError("the standby must be another cluster", value=self.cluster.name)

        anomalies = [DUPLICATES, REORDERING]
        is_collection = isinstance(spec.allow, Collection) and not isinstance(spec.allow, str)
        if not is_collection or any(name not in anomalies for name in spec.allow):
            problem = "`allow` must be a list of anomalies"
            raise UsageError(problem, value=spec.allow, allowed=anomalies)

        if self._is_database:
            if spec.consumes:
                remedy = "leave it out, or pass a write and a read function"
                raise UsageError("`consumes` does not apply to a database", remedy=remedy)
            if spec.read is not None:
                remedy = "leave it out; a namespace is passed as namespace=…"
                raise UsageError("a database takes no read function", remedy=remedy)
            return

        require_function(spec.write, "write", "cluster", "key", "value")
        require_function(spec.read, "read", "cluster")
        if spec.namespace:
            remedy = "name it inside the write and read functions"
            raise UsageError("`namespace` applies to a database only", remedy=remedy)

    @property
    def _is_database(self) -> bool:
        return isinstance(self.spec.write, str | Mapping)

    @contextmanager
    def opened(self) -> Iterator[WritesSetup]:
        """Yields the stores, once the workloads that the test has applied are ready."""
        self.cluster.await_applied()
        if self.spec.standby:
            self.spec.standby.await_applied()

        spec = self.spec
        clusters = [self.cluster, spec.standby] if spec.standby else [self.cluster]
        with ExitStack() as stack:
            stores, watch = (
                self._databases(stack) if self._is_database else self._functions(clusters)
            )
            primary, *standbys = (
                TimedStore(cluster.name, store, spec.timeout)
                for cluster, store in zip(clusters, stores, strict=True)
            )

            freeze = None
            if spec.standby and can_freeze(spec.standby):
                freeze = partial(briefly_frozen, spec.standby)

            standby = standbys[0] if standbys else None
            await_changes = partial(self._await_changes, watch)
            yield WritesSetup(primary, standby, watch, await_changes, freeze, spec.allow)

    def _functions(self, clusters: Sequence[ConnectedCluster]) -> tuple[_Stores, FaultWatch]:
        spec = self.spec
        arguments = (spec.write, spec.read, Entries())
        watch = FaultWatch(self.cluster)
        # The first text to be masked reads the cluster's Secrets, which would stall a write during a fault.
        mask_output(self.cluster.name)

        if not spec.consumes:
            return [FunctionStore(cluster, *arguments) for cluster in clusters], watch

        consumer = Consumer(spec.timeout)
        return [QueueStore(cluster, *arguments, consumer) for cluster in clusters], watch

    def _databases(self, stack: ExitStack) -> tuple[_Stores, FaultWatch]:
        spec = self.spec
        database = self._find_database(self.cluster)
        await_primary(database, spec.timeout)
        copies = [self._find_database(spec.standby)] if spec.standby else []
        for each in (database, *copies):
            if isinstance(each, PodDatabase):
                statuses, _ = each.statuses()
                require_read_only_replicas(statuses)

        # The standby is cleaned up last, because it may replicate the drop of the primary's table.
        table = table_name()
        standbys = [stack.enter_context(write_store.standby_store(copy, table)) for copy in copies]
        primary = stack.enter_context(write_store.temporary_store(database, table))

        pods = self.cluster.resource("v1", "Pod").list(database.namespace)
        names = database.members()
        members = [pod for pod in pods if name_of(pod) in names]
        return [primary, *standbys], FaultWatch(self.cluster, members)

    def _find_database(self, cluster: ConnectedCluster) -> Database:
        cluster.require_real_pods("writes")
        obj = cluster.get(self.spec.write, self.spec.namespace)
        if not obj["metadata"].get("namespace"):
            raise UsageError("a database must be in a namespace", value=obj["kind"])
        if is_custom(obj):
            selection.await_pods(cluster, obj)

        databases = self.databases_in(cluster, obj["metadata"]["namespace"])
        return selection.database_of(cluster, obj, databases)

    def _await_changes(self, watch: FaultWatch) -> None:
        """Waits until the rollouts in the test's namespaces have ended, their old pods are gone, and their new ones
        have run for some seconds."""
        for namespace in filter(None, {*self.namespaces(), self.spec.namespace}):
            for kind in ("Deployment", "StatefulSet"):
                workloads = self.cluster.resource("apps/v1", kind).list(namespace)
                await_ready(self.cluster, workloads, self.spec.timeout)

            await_termination(self.cluster, namespace)

        watch.await_new_pods(self.cluster)
