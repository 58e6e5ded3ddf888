"""A database whose members are pods. It implements `Database` for every `Engine`."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, suppress
from dataclasses import asdict, dataclass, field, replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.cleanup.undo_names import TABLES
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import EnvironmentFailure, Inconclusive, K8shaError
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.flags import command_line
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.owners import controller, controller_or_self, owner_of
from pytest_k8sha.core.kubernetes.pod_status import is_serving, is_terminated
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.wait import parallel_map, wait_at_most
from pytest_k8sha.experiments.databases.database import Connection, primary_of, table_name
from pytest_k8sha.experiments.databases.engine import DATABASE_ENGINES, Login, Server
from pytest_k8sha.experiments.writes.data_loss.stores import TIMEOUT, SqlRefused
from pytest_k8sha.experiments.writes.data_loss.writes import Record, WriteOutcome

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.databases.engine import (
        Endpoint,
        Engine,
        Replication,
        Session,
        Status,
    )

STATEMENT_TIMEOUT = 30.0
"""Seconds for a request that is not part of a measurement."""

TABLE_TIMEOUT = 10.0
"""Seconds for new tables to reach the replicas. A table that is lost with the primary could accept no writes."""

_BUILT_IN_OWNERS = frozenset({"StatefulSet", "ReplicaSet", "Deployment", "DaemonSet"})


def group_of(pod: Object) -> str:
    """Returns ``KIND/NAME`` of the pod's controller, or of the pod itself if it has none."""
    kind, name = controller_or_self(pod)
    return f"{kind}/{name}"


@dataclass
class PodDatabase:
    """One database, or one shard. ``containers`` maps each group of its pods (see `group_of`) to the container that
    runs the server. If ``only`` is not empty, other pods of those groups are not members."""

    cluster: ConnectedCluster
    engine: Engine
    namespace: str
    name: str
    containers: Mapping[str, str]
    only: frozenset[str] = frozenset()
    shard: str = ""
    login: Login = field(default_factory=Login)
    voters: frozenset[str] = frozenset()
    """The pods that take part in a failover and hold none of its data."""
    processes: frozenset[str] = frozenset()
    """The process names that discovery saw in its containers."""
    failover: bool | None = None
    """Whether a lost primary is replaced automatically, if the user has declared it."""
    rpo: float = 0.0
    """The seconds of acknowledged writes that a failover may lose."""
    wait_for_replicas: int = 0
    """For how many replicas the application's clients wait before they count a write as acknowledged."""
    in_plan: bool = False
    """Whether the plan names it."""
    delayed: frozenset[str] = frozenset()
    """The replicas that are configured to apply writes late."""
    named_endpoints: Sequence[str] | None = None
    """The Services that applications write to, if the plan names them."""
    clients_reconnect: bool = False
    """Whether the application's clients drop a connection to a server that has become read-only."""
    prevents: frozenset[str] = frozenset()
    """The anomalies in reads that the plan rules out."""

    @property
    def ref(self) -> ObjectRef:
        return ObjectRef(self.engine.name, self.name, self.namespace, api_version="")

    def __str__(self) -> str:
        name = f"{self.engine.name} {self.namespace}/{self.name}"
        return f"{name}, shard {self.shard}" if self.shard else name

    def pods(self) -> list[Object]:
        """Returns the current pods of its members, sorted by name."""
        pods = {
            pod["metadata"]["name"]: pod
            for pod in self.cluster.resource("v1", "Pod").list(self.namespace)
            if group_of(pod) in self.containers
            and not is_terminated(pod)
            and "job-name" not in labels_of(pod)
        }
        return [
            pods[name]
            for name in sorted(pods)
            if name not in self.voters and name in (self.only or pods)
        ]

    def members(self) -> list[str]:
        return [pod["metadata"]["name"] for pod in self.pods()]

    def other_shards(self) -> list[Object]:
        """Returns the current pods of the other shards of the same database."""
        if not self.shard:
            return []

        members = self.members()
        pods = self.cluster.resource("v1", "Pod").list(self.namespace)
        related = [
            pod for pod in pods if name_of(pod) in self.voters or group_of(pod) in self.containers
        ]
        return [pod for pod in related if name_of(pod) not in members]

    def container(self, member: str) -> str:
        names = set(self.containers.values())
        if len(names) == 1:
            return names.pop()
        return self.containers[
            group_of(self.cluster.resource("v1", "Pod").get(member, self.namespace))
        ]

    def session(self, member: str, timeout: float = STATEMENT_TIMEOUT) -> Session:
        """Returns a session with one member. The caller closes it."""
        server = Server(self.cluster, self.namespace, member, self.container(member), self.login)
        return self.engine.connect(server, timeout)

    def sentinel_endpoints(self) -> list[Endpoint]:
        """Returns the endpoints whose clients ask for the address of the primary."""
        return []

    def client_sessions(
        self,
        server: Server,
        endpoint: Endpoint,  # noqa: ARG002
        table: str,  # noqa: ARG002
        timeout: float,
    ) -> Iterator[Session]:
        """Yields a session for each login to try. ``server`` has the endpoint's address. The caller closes them."""
        yield self.engine.connect(server, timeout)

    def statuses(self) -> tuple[dict[str, Status], dict[str, str]]:
        """Returns the status of each member that responds, and the error of each that does not."""

        def ask(member: str) -> Status | str:
            try:
                with closing(self.session(member)) as session:
                    return session.status()
            except K8shaError as error:
                return str(error)

        members = self.members()
        answers = dict(zip(members, parallel_map(ask, members, workers=8), strict=True))
        errors = {member: answer for member, answer in answers.items() if isinstance(answer, str)}
        statuses = {
            member: answer for member, answer in answers.items() if not isinstance(answer, str)
        }
        return statuses, errors

    def primaries(self) -> list[str]:
        """Returns the members that report that they accept writes.

        Primaries that agree on each write count as one, and the first stands for them.
        """
        statuses, errors = self.statuses()
        primaries: dict[str, str] = {}
        for member, status in statuses.items():
            if status.primary:
                primaries.setdefault(status.component or member, member)

        if errors and not primaries:
            raise Inconclusive("; ".join([f"{self}: no member is the leader", *errors.values()]))
        return list(primaries.values())

    def replication(self) -> Replication:
        """Returns how the primary replicates. ``failover`` is None if something may promote a replica."""
        with closing(self.session(primary_of(self))) as session:
            replication = session.replication()

        if self.failover is not None:
            return replace(replication, failover=self.failover)
        if replication.failover is None and not self._may_be_managed():
            return replace(replication, failover=False)
        return replication

    def is_synchronous(self) -> bool:
        with closing(self.session(primary_of(self))) as session:
            return session.replication().synchronous

    def exemption(self) -> str:
        """Returns why it needs no replica and gets no fault, as a cache does not. Empty for a database."""
        return ""

    def has_operator(self) -> bool:
        """Whether a custom resource owns its pods, directly or through their workload."""
        owner = controller(pods[0]) if (pods := self.pods()) else {}
        while owner.get("kind") in _BUILT_IN_OWNERS and owner["apiVersion"] == "apps/v1":
            workload = self.cluster.resource("apps/v1", owner["kind"]).find(
                owner["name"], self.namespace
            )
            owner = owner_of(workload) if workload else {}
        return bool(owner)

    def managers(self) -> list[str]:
        """Returns the other pods that take part in a failover: the voters, and those that match `Engine.managers`."""
        pattern = self.engine.managers
        members = self.members()

        managers = []
        for pod in self.cluster.resource("v1", "Pod").list(self.namespace):
            name = pod["metadata"]["name"]
            if name in members:
                continue
            is_manager = pattern and re.search(pattern, _programs(pod), re.IGNORECASE)
            if is_manager or name in self.voters:
                managers.append(name)
        return managers

    def failover_problem(self) -> str:
        """Returns why what promotes a replica may be unable to do so now, or an empty string."""
        managers = self.managers()
        pods = self.cluster.resource("v1", "Pod").list(self.namespace)
        expected = [
            pod for pod in pods if not is_terminated(pod) and controller(pod).get("kind") != "Job"
        ]
        names = [
            name_of(pod) for pod in expected if name_of(pod) in managers and not is_serving(pod)
        ]
        if not names:
            return ""

        return f"these pods take part in a failover and are not ready: {', '.join(names)}"

    def _may_be_managed(self) -> bool:
        """Whether an operator, another pod, a process or a script in a ConfigMap may promote a replica."""
        if self.has_operator() or self.managers():
            return True

        config_maps = self.cluster.resource("v1", "ConfigMap").list(self.namespace)
        scripts = [json.dumps(item.get("data")) for item in config_maps]
        texts = [*self.processes, *map(_programs, self.pods()), *scripts]
        return bool(self.engine.managers) and any(
            re.search(self.engine.managers, t, re.IGNORECASE) for t in texts
        )

    def temporary_tables(self, names: Sequence[str]) -> AbstractContextManager[object]:
        with ExitStack() as tables:
            tables.enter_context(self._tables(names))
            self.lagging(TABLE_TIMEOUT)  # its write follows the tables
            return tables.pop_all()

    @contextmanager
    def _tables(self, names: Sequence[str]) -> Iterator[str]:
        """Creates the tables on the primary, and yields its name."""
        primary = primary_of(self)
        entry = undo.begin(
            self.cluster, f"tables of {self}", undo_spec=self.drop_tables_undo(names)
        )
        try:
            with closing(self.session(primary)) as session:
                for name in names:
                    session.create(name)
            yield primary
        except GeneratorExit:
            # The garbage collector runs in any thread, where a wait for other threads can deadlock. The journal has
            # the tables.
            raise
        except BaseException:
            # The journal entry remains, so this is retried at the end of the run.
            with suppress(K8shaError):
                self.drop_tables(names)
                undo.end(self.cluster, entry)
            raise

        self.drop_tables(names)
        undo.end(self.cluster, entry)

    def drop_tables(self, names: Sequence[str]) -> None:
        """Drops the tables on every primary. Raises `K8shaError` if there are members and none is a primary."""
        primaries = self.primaries()
        if not primaries and self.members():
            raise EnvironmentFailure(
                f"{self} has no primary, so its test tables cannot be dropped: {', '.join(names)}"
            )

        for primary in primaries:
            with closing(self.session(primary)) as session:
                for name in names:
                    session.drop(name)

    def drop_tables_undo(self, tables: Sequence[str]) -> dict[str, Any]:
        """Returns the journal's undo step for `drop_journalled_tables`."""
        return {
            "of": TABLES,
            "engine": self.engine.name,
            "namespace": self.namespace,
            "name": self.name,
            "containers": dict(self.containers),
            "only": sorted(self.only),
            "login": {key: value for key, value in asdict(self.login).items() if key != "host"},
            "tables": list(tables),
        }

    def connect(self, member: str, table: str) -> Connection:
        return TableConnection(self, member, table)

    def lagging(self, timeout: float) -> dict[str, str]:
        """Writes a record to the primary, and returns the replicas that do not get it in time, each with the reason."""
        table = table_name()
        note = ""
        with self._tables([table]) as primary:
            with closing(self.session(primary, TIMEOUT)) as session:
                try:
                    session.write(table, 0, b"k8sha")
                except Inconclusive:
                    # The primary may be waiting for the replicas that are being checked.
                    note = f"; the primary did not acknowledge the write within {TIMEOUT:g} s"

            deadline = clock.Deadline(timeout)
            replicas = [member for member in self.members() if member != primary]
            problems = parallel_map(
                lambda replica: self._replica_problem(replica, table, deadline), replicas, workers=8
            )

        return {
            replica: problem + note
            for replica, problem in zip(replicas, problems, strict=True)
            if problem
        }

    def _replica_problem(self, replica: str, table: str, deadline: clock.Deadline) -> str:
        """Waits until a replica has the test record. Returns why it does not; empty if it does.

        Raises `K8shaError` if the replica's pod is ready and its server cannot be asked.
        """
        with closing(self.session(replica)) as session:

            def has_record() -> bool:
                try:
                    # A delayed replica is not meant to have it yet.
                    if replica in self.delayed:
                        return not session.replication_problem()
                    return bool(session.read(table))
                except K8shaError as error:
                    # The table has not arrived, or the server is starting.
                    raise AssertionError(str(error)) from error

            if wait_at_most(has_record, goal=replica, timeout=max(deadline.left, 0.1)):
                return ""

            pod = self.cluster.resource("v1", "Pod").find(replica, self.namespace)
            try:
                reason = session.replication_problem()
            except K8shaError as error:
                if pod and is_serving(pod):
                    raise
                return f"its pod is not ready: {error}"

        return "it has not received a new write" + (f": {reason}" if reason else "")


class TableConnection:
    """Implements `Connection` with a `Session`."""

    def __init__(self, database: PodDatabase, member: str, table: str) -> None:
        self._database = database
        self._member = member
        self._table = table
        self._session = database.session(member, TIMEOUT)
        self._terms: dict[int, str] = {}

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        try:
            self._terms[seq] = self._session.write(self._table, seq, payload)
        except SqlRefused:
            return WriteOutcome.FAIL
        except K8shaError:
            return WriteOutcome.INFO
        return WriteOutcome.OK

    def read(self) -> list[Record]:
        # It may take longer than a write.
        with closing(self._database.session(self._member)) as session:
            return session.read(self._table)

    def status(self) -> Status:
        return self._session.status()

    def term(self, seq: int) -> str:
        return self._terms.get(seq, "")

    def close(self) -> None:
        self._session.close()


def require_read_only_replicas(statuses: Mapping[str, Status]) -> None:
    """Raises `Inconclusive` if a replica would accept a test write."""
    for member, status in statuses.items():
        if status.writable_replica:
            problem = f"test writes would make the replica {member} diverge"
            raise Inconclusive(f"{problem}: {status.writable_replica}")


def drop_journalled_tables(cluster: ConnectedCluster, step: Mapping[str, Any]) -> None:
    """Drops the tables of a killed run. ``step`` comes from `PodDatabase.drop_tables_undo`."""
    engine = next((engine for engine in DATABASE_ENGINES if engine.name == step["engine"]), None)
    if engine is None:
        raise EnvironmentFailure(
            f"no installed system supports {step['engine']}", remedy="install it again"
        )

    only = frozenset(step["only"])
    login = Login(**step["login"])
    database = PodDatabase(
        cluster, engine, step["namespace"], step["name"], step["containers"], only, login=login
    )
    database.drop_tables(step["tables"])


def _programs(pod: Object) -> str:
    """Returns the names, images and commands of a pod's containers, as text to search."""
    containers = all_containers(pod["spec"])
    return "\n".join(
        " ".join([c["name"], c.get("image", ""), *command_line(c)]) for c in containers
    )
