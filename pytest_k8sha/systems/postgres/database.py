"""PostgreSQL with replicas, as Patroni and the usual operators run it."""

from __future__ import annotations

from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha import _clock
from pytest_k8sha._moved import keep_earlier_names
from pytest_k8sha._registry import ExtensionPoint
from pytest_k8sha._wait import eventually
from pytest_k8sha.databases import operators
from pytest_k8sha.errors import Inconclusive, K8shaError, WaitTimeout
from pytest_k8sha.fleet import undo
from pytest_k8sha.fleet.undo_names import COMMAND
from pytest_k8sha.probes.stores import SqlStore
from pytest_k8sha.systems.postgres import scratch
from pytest_k8sha.systems.postgres.psql import CONNECT, TIMEOUT, Psql
from pytest_k8sha.systems.postgres.tables import read as read_digests
from pytest_k8sha.workloads.inventory import is_judged

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence
    from contextlib import AbstractContextManager

    from pytest_k8sha.backup.databases.dump_restore import ScratchServer, Table
    from pytest_k8sha.backup.plan import ApplicationPlan
    from pytest_k8sha.fleet.cluster import Cluster
    from pytest_k8sha.kube.resources import Object
    from pytest_k8sha.probes.writes import Outcome, Record

TIMELINE = "substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)"
"""The current timeline, as eight hexadecimal digits. Each promotion starts a higher one, and a server writes to only
one."""

STATEMENT_TIMEOUT = 30.0
"""Seconds for a statement that is not part of a measurement. A commit waits for the disks of two members."""


@dataclass(frozen=True)
class Family:
    """How to recognize the pods of one operator. ``marks`` is the label selector of its instances, ``group`` the label
    that holds the cluster name, and ``container`` the server's container (empty: the first one)."""

    name: str
    marks: str
    group: str
    container: str = ""


POSTGRES_FAMILIES: ExtensionPoint[Family] = ExtensionPoint("postgres_families")

CITUS = "citus-group"
"""The label that Patroni uses to distinguish the groups of a Citus cluster, which share one name (docs/citus.rst,
kubernetes/citus_k8s.yaml). Each group has its own leader. Group 0 is the coordinator."""


class PostgresConnection:
    """A connection to one server, primary or not. Implements `pytest_k8sha.databases.operators.Connection`.

    ``open_reader`` returns another session for `read`, which may take longer than a write.
    """

    def __init__(self, sql: Psql, table: str, open_reader: Callable[[], Psql] | None = None) -> None:
        self._sql, self._table, self._open_reader = sql, table, open_reader
        self.store = SqlStore(sql, table, returning=TIMELINE)

    def write(self, seq: int, payload: bytes) -> Outcome:
        return self.store.write(seq, payload)

    def read(self) -> list[Record]:
        if self._open_reader is None:
            return self.store.read()
        with self._open_reader() as sql:
            return SqlStore(sql, self._table).read()

    def term(self, seq: int) -> str:
        return self.store.returned.get(seq, "")

    def close(self) -> None:
        self._sql.close()


@dataclass
class Postgres:
    """One PostgreSQL cluster. Implements the protocols `Database` and `DumpRestore`."""

    cluster: Cluster
    family: Family
    namespace: str
    name: str
    server: str
    """The container that the server runs in."""
    citus_group: str = ""
    _tables: list[str] = field(default_factory=list)
    _journal_entry: int = 0

    def __str__(self) -> str:
        name = f"PostgreSQL {self.namespace}/{self.name}"
        return f"{name}, {CITUS} {self.citus_group}" if self.citus_group else name

    @property
    def _selector(self) -> str:
        selector = f"{self.family.marks},{self.family.group}={self.name}"
        return f"{selector},{CITUS}={self.citus_group}" if self.citus_group else selector

    def pods(self) -> list[Object]:
        """Returns its current pods, sorted by name."""
        pods = self.cluster.resource("v1", "Pod").list(self.namespace, labels=self._selector)
        return sorted(pods, key=lambda pod: str(pod["metadata"]["name"]))

    def members(self) -> list[str]:
        return [pod["metadata"]["name"] for pod in self.pods()]

    def container(self, member: str) -> str:  # noqa: ARG002 - part of the Protocol
        return self.server

    def sql(self, member: str, database: str = "postgres", timeout: float = STATEMENT_TIMEOUT) -> Psql:
        """Returns a session with one member. The caller closes it."""
        return Psql(
            self.cluster.client,
            member,
            self.namespace,
            container=self.server,
            database=database,
            timeout=timeout,
        )

    def primaries(self) -> list[str]:
        primaries, errors = [], []
        for member in self.members():
            with self.sql(member) as sql:
                try:
                    [(in_recovery,)] = sql("SELECT pg_is_in_recovery()")
                except K8shaError as error:
                    errors.append(str(error))
                else:
                    if in_recovery == "f":
                        primaries.append(member)
        if errors and not primaries:
            raise Inconclusive("; ".join([f"{self}: no member is the leader", *errors]))
        return primaries

    def leader(self) -> str:
        """Returns the only primary. Raises the errors of `operators.primary_of`."""
        return operators.primary_of(self)

    def is_synchronous(self) -> bool:
        with self.sql(self.leader()) as sql:
            return bool(sql("SHOW synchronous_standby_names")[0][0])

    def drop_tables_undo(self, tables: Sequence[str]) -> dict[str, Any]:
        """Returns the undo step that `k8sha recover` uses to drop the tables (see
        `pytest_k8sha.suites.undo_handlers`)."""
        drop = f"DROP TABLE IF EXISTS {', '.join(tables)}"
        return {
            "of": COMMAND,
            "namespace": self.namespace,
            "labels": self._selector,
            "container": self.server,
            "command": ["sh", "-c", f"{CONNECT.strip()} --command='{drop}'", "psql", "postgres", ""],
        }

    def temporary_tables(self, names: Sequence[str]) -> AbstractContextManager[object]:
        try:
            self.prepare(names)
        except BaseException:
            with suppress(K8shaError):  # the journal entry remains, so this is retried at the end of the run
                self.clear()
            raise
        tables = ExitStack()
        tables.callback(self.clear)
        return tables

    def prepare(self, tables: Sequence[str]) -> None:
        """Creates the tables. Raises `Inconclusive` if there is no leader, and any error of the server."""
        leader = self.leader()
        self._journal_entry = undo.begin(self.cluster, f"tables of {self}", way=self.drop_tables_undo(tables))
        self._tables = list(tables)
        with self.sql(leader) as sql:
            # Override the cluster's setting: a table that is lost with the leader could accept no writes.
            sql("SET synchronous_commit TO on")
            for table in tables:
                SqlStore(sql, table).prepare()

    def clear(self) -> None:
        """Drops the tables that `prepare` created."""
        if self._tables:
            with self.sql(self.leader()) as sql:
                sql(f"DROP TABLE IF EXISTS {', '.join(self._tables)}")
            undo.end(self.cluster, self._journal_entry)
            self._tables = []

    def connect(self, member: str, table: str) -> PostgresConnection:
        return PostgresConnection(self.sql(member, timeout=TIMEOUT), table, lambda: self.sql(member))

    def lagging(self, timeout: float) -> dict[str, str]:
        return {replica: problem for replica, problem in self._replay_problems(timeout).items() if problem}

    def _replay_problems(self, timeout: float) -> dict[str, str]:
        """Writes a WAL record that belongs to no table on the leader, and waits for each replica to replay it."""
        leader = self.leader()
        with self.sql(leader) as sql:
            # The commit must not wait for the replicas that are being checked.
            sql("SET synchronous_commit TO local")
            [(position,)] = sql("SELECT pg_logical_emit_message(true, 'k8sha', 'are you there')")
        deadline = _clock.Deadline(timeout)
        return {m: self._replay_problem(m, position, deadline) for m in self.members() if m != leader}

    def is_dump_source(self) -> bool:
        """In a Citus cluster only the coordinator is: applications and their dumps never connect to another group."""
        return self.citus_group in {"", "0"}

    def digests(self, member: str, plan: ApplicationPlan, like: Mapping[str, Table] | None = None) -> dict[str, Table]:
        with self.sql(member, plan.database, timeout=plan.takes) as sql:
            return read_digests(sql, like)

    def scratch_server(self, pod: Object, claim: str, plan: ApplicationPlan) -> AbstractContextManager[ScratchServer]:
        return scratch.running(self.cluster, pod, self.server, claim, plan)

    def _replay_problem(self, member: str, position: str, deadline: _clock.Deadline) -> str:
        with self.sql(member) as sql:

            def replayed() -> bool:
                try:
                    [(has_replayed, at)] = sql(
                        f"SELECT pg_last_wal_replay_lsn() >= '{position}', pg_last_wal_replay_lsn()"
                    )
                except K8shaError as error:
                    raise AssertionError(str(error)) from error  # its server may just be starting
                assert has_replayed == "t", f"it has replayed up to {at}, and the leader is at {position}"  # noqa: S101
                return True

            try:
                eventually(replayed, what=member, timeout=max(deadline.left, 0.1))
            except WaitTimeout as error:
                return error.last
        return ""

    # Methods of earlier releases.

    def guarded(self) -> bool:
        return self.is_synchronous()

    def await_leader(self, within: float = 10.0) -> str:
        return operators.await_primary(self, within)

    def seat(self, member: str, table: str) -> PostgresConnection:
        return self.connect(member, table)

    def read(self, table: str) -> list[Record]:
        return operators.read_table(self, table)

    def verify(self, within: float) -> dict[str, str]:
        return self._replay_problems(within)


class PostgresOperator:
    """Finds PostgreSQL clusters by the labels that their operators set on pods. Implements `DatabaseOperator`."""

    engine = "PostgreSQL"

    @property
    def selector(self) -> str:
        return "; ".join(f"{family.marks} ({family.name})" for family in POSTGRES_FAMILIES)

    def discover(self, cluster: Cluster, namespaces: Collection[str] = ()) -> list[Postgres]:
        databases: dict[tuple[str, ...], Postgres] = {}
        for family in POSTGRES_FAMILIES:
            for pod in cluster.resource("v1", "Pod").list(labels=family.marks):
                namespace = pod["metadata"]["namespace"]
                labels = pod["metadata"].get("labels") or {}
                name, citus_group = labels.get(family.group, ""), labels.get(CITUS, "")
                if name and is_judged(namespace, namespaces):
                    server = family.container or str(pod["spec"]["containers"][0]["name"])
                    database = Postgres(cluster, family, namespace, name, server, citus_group)
                    databases.setdefault((namespace, name, family.name, citus_group), database)
        return [databases[key] for key in sorted(databases)]


class PostgresPlug:
    """`PostgresOperator` with the protocol of earlier releases."""

    sort = PostgresOperator.engine

    @property
    def marks(self) -> str:
        return PostgresOperator().selector

    def find(self, cluster: Cluster, namespaces: Collection[str] = ()) -> list[Postgres]:
        return PostgresOperator().discover(cluster, namespaces)


keep_earlier_names(__name__)
