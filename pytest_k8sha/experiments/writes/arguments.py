"""Turns the arguments of `Cluster.writes` into the stores that it writes to."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.cluster import ConnectedCluster
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import nonce
from pytest_k8sha.experiments.databases import selection, write_store
from pytest_k8sha.experiments.faults.blocks.lost_cluster import briefly_frozen, can_freeze
from pytest_k8sha.experiments.probes.fault_scope.watch import FaultWatch
from pytest_k8sha.experiments.traffic.applied_workloads import await_ready, is_custom
from pytest_k8sha.experiments.traffic.service_route import await_termination
from pytest_k8sha.experiments.writes.continuous import WritesSetup
from pytest_k8sha.experiments.writes.functions import Entries, FunctionStore, require_function

if TYPE_CHECKING:
    from pytest_k8sha.experiments.databases.database import Database

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks


@dataclass(frozen=True)
class WritesSpec:
    """The arguments of `Cluster.writes` that describe the stores."""

    write: Any
    read: Any
    namespace: str
    standby: Any
    timeout: float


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
        if spec.standby is self.cluster:
            raise UsageError("the standby must be another cluster", value=self.cluster.name)

        if self._is_database:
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

        with ExitStack() as stack:
            setup = self._databases(stack) if self._is_database else self._functions()
            standby = self.spec.standby
            if standby and can_freeze(standby):
                setup = replace(setup, freeze_standby=partial(briefly_frozen, standby))
            yield setup

    def _functions(self) -> WritesSetup:
        spec = self.spec
        entries = Entries()
        primary = FunctionStore(self.cluster, spec.write, spec.read, entries)

        standby = None
        if spec.standby:
            standby = FunctionStore(spec.standby, spec.write, spec.read, entries)

        watch = FaultWatch(self.cluster)
        return WritesSetup(primary, standby, watch, partial(self._await_changes, watch))

    def _databases(self, stack: ExitStack) -> WritesSetup:
        spec = self.spec
        table = nonce("k8sha").replace("-", "_")
        database = self._find_database(self.cluster)

        standby = None
        if spec.standby:
            copy = self._find_database(spec.standby)
            standby = stack.enter_context(write_store.standby_store(spec.standby.name, copy, table))

        opening = write_store.primary_store(self.cluster.name, database, table, spec.timeout)
        primary = stack.enter_context(opening)

        pods = self.cluster.resource("v1", "Pod").list(database.namespace)
        names = database.members()
        members = [pod for pod in pods if name_of(pod) in names]
        watch = FaultWatch(self.cluster, members)
        return WritesSetup(primary, standby, watch, partial(self._await_changes, watch))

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
