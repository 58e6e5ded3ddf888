"""A PostgreSQL cluster, found by the processes in its pods or by the labels of its operator."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, closing
from dataclasses import dataclass, replace
from functools import partial
from secrets import token_hex
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.experiments.backups.helper_pod import HOME
from pytest_k8sha.experiments.databases import operators
from pytest_k8sha.experiments.databases.engine import Endpoint, Login, Session
from pytest_k8sha.experiments.databases.pod_database import STATEMENT_TIMEOUT, group_of
from pytest_k8sha.extension import DatabaseOperator, Engine, RestorableDatabase, labels_of
from pytest_k8sha.models.workloads.inventory import is_judged
from pytest_k8sha.systems.postgres.psql import Psql
from pytest_k8sha.systems.postgres.scratch import scripts
from pytest_k8sha.systems.postgres.session import PostgresSession
from pytest_k8sha.systems.postgres.tables import read_server

if TYPE_CHECKING:
    from pytest_k8sha.checks.restore.databases.dump_restore import DumpScripts, ScratchServer, Table
    from pytest_k8sha.experiments.backups.plan import ApplicationPlan
    from pytest_k8sha.extension import (
        ConnectedCluster,
        Object,
        Replication,
        Server,
        Status,
    )


@dataclass(frozen=True)
class Family:
    """How to recognize the pods of one operator. ``marks`` is the label selector of its instances, ``group`` the label
    that holds the cluster name, and ``container`` the server's container (empty: the first one). ``explain`` adds the
    operator's settings to what the server reports about its replication."""

    name: str
    marks: str
    group: str
    container: str = ""
    explain: Callable[[PostgresDatabase, Replication], Replication] | None = None


POSTGRES_FAMILIES: ExtensionPoint[Family] = ExtensionPoint("DatabaseSystem.families", Family)

CITUS = "citus-group"
"""The label that Patroni uses to distinguish the groups of a Citus cluster, which share one name (docs/citus.rst,
kubernetes/citus_k8s.yaml). Each group has its own leader. Group 0 is the coordinator."""


class PostgresDatabase(RestorableDatabase):
    """One PostgreSQL cluster."""

    def sql(
        self, member: str, database: str = "postgres", timeout: float = STATEMENT_TIMEOUT
    ) -> Psql:
        """Returns a session with one member. The caller closes it."""
        target = (self.cluster.client, member, self.namespace)
        container = self.container(member)
        return Psql(
            *target, container=container, database=database, timeout=timeout, login=self.login
        )

    def session(self, member: str, timeout: float = STATEMENT_TIMEOUT) -> PostgresSession:
        return PostgresSession(self.sql(member, timeout=timeout))

    def replication(self) -> Replication:
        """Describes how the cluster replicates and fails over.

        Its operator's settings count too, also if the plan names the database.
        """
        explain = next((family.explain for family in self._families() if family.explain), None)
        if explain:
            return explain(self, super().replication())
        return super().replication()

    def _families(self) -> list[Family]:
        """Returns the operators whose labels its pods have."""
        labels = {f"{key}={value}" for pod in self.pods() for key, value in labels_of(pod).items()}
        return [family for family in POSTGRES_FAMILIES if set(family.marks.split(",")) <= labels]

    def client_sessions(
        self,
        server: Server,
        endpoint: Endpoint,  # noqa: ARG002
        table: str,
        timeout: float,
    ) -> Iterator[Session]:
        """Yields sessions to try in turn: with the server's own login, and then with a temporary role.

        Most operators let the superuser log in only over the Unix socket.
        """
        yield PostgresSession.connect(server, timeout)
        password = token_hex(16)
        self.cluster.run.secrets.add(password)
        with closing(self.session(operators.primary_of(self))) as session:
            session.create_role(table, password)

        yield PostgresSession.connect(
            replace(server, login=replace(server.login, user=table)), timeout, password
        )

    def is_dump_source(self) -> bool:
        """In a Citus cluster only the coordinator is: applications and their dumps never connect to another group."""
        return self.shard in {"", "0"}

    def dump_scripts(self, member: str) -> DumpScripts:
        with self.sql(member) as sql:
            return scripts(sql)

    def table_digests(
        self,
        server: Server,
        plan: ApplicationPlan,
        like: Mapping[str, Table] | None,
        *,
        scratch: bool,
    ) -> dict[str, Table]:
        login = Login("postgres", port=ENGINE.port) if scratch else server.login
        host = HOME if scratch else ""
        target = (self.cluster.client, server.pod, server.namespace)
        psql = partial(
            Psql, *target, container=server.container, host=host, timeout=plan.takes, login=login
        )
        return read_server(lambda database: psql(database=database), plan, like)

    # The rerun of a job compares one database, by default ``postgres``.

    def digests(
        self, member: str, plan: ApplicationPlan, like: Mapping[str, Table] | None = None
    ) -> dict[str, Table]:
        return super().digests(member, plan.model_copy(update={"all_databases": False}), like)

    def scratch_server(
        self, pod: Object, claim: str, plan: ApplicationPlan
    ) -> AbstractContextManager[ScratchServer]:
        return super().scratch_server(pod, claim, plan.model_copy(update={"all_databases": False}))


def _is_witness(container: Object, _: Status | None) -> bool:
    """A witness of repmgr is a primary of its own, which holds only repmgr's list of nodes."""
    return {"name": "REPMGR_NODE_TYPE", "value": "witness"} in (container.get("env") or [])


ENGINE = Engine(
    "PostgreSQL",
    programs=frozenset({"postgres", "postmaster"}),
    keywords="postgres|postgis|timescale|pgvector|citus|spilo|patroni|pgdata",
    images="postgres(ql)?(-repmgr)?|postgis|timescaledb(-ha)?|pgvector|citus|spilo-.*|crunchy-postgres(-gis)?",
    port=5432,
    connect=PostgresSession.connect,
    managers=r"patroni|spilo|repmgr|stolon|pgpool|pg_auto_?(ctl|failover)|pg_promote|pg_ctl\b.*\bpromote\b|trigger_file",
    database_class=PostgresDatabase,
    is_voter=_is_witness,
    proxies="pgbouncer|pooler|pgcat|pgpool|odyssey|haproxy",
    proxy_ports=frozenset({5000, 6432}),
)


class Postgres(PostgresDatabase):
    """A cluster whose members are the pods with the labels of a `Family`. ``server`` is the server's container."""

    def __init__(
        self,
        cluster: ConnectedCluster,
        family: Family,
        namespace: str,
        name: str,
        server: str,
        citus_group: str = "",
    ) -> None:
        super().__init__(cluster, ENGINE, namespace, name, {}, shard=citus_group)
        self.family = family
        self.server = server

    def __str__(self) -> str:
        name = f"PostgreSQL {self.namespace}/{self.name}"
        if not self.shard:
            return name
        return f"{name}, {CITUS} {self.shard}"

    def pods(self) -> list[Object]:
        """Returns its current pods, sorted by name."""
        selector = f"{self.family.marks},{self.family.group}={self.name}"
        if self.shard:
            selector += f",{CITUS}={self.shard}"
        pods = self.cluster.resource("v1", "Pod").list(self.namespace, labels=selector)
        return sorted(pods, key=lambda pod: str(pod["metadata"]["name"]))

    def other_shards(self) -> list[Object]:
        if not self.shard:
            return []
        selector = f"{self.family.marks},{self.family.group}={self.name},{CITUS}!={self.shard}"
        return self.cluster.resource("v1", "Pod").list(self.namespace, labels=selector)

    def container(self, member: str) -> str:  # noqa: ARG002 - the same for all members
        return self.server

    def _families(self) -> list[Family]:
        return [self.family]

    def _may_be_managed(self) -> bool:
        return True

    def drop_tables_undo(self, tables: Sequence[str]) -> dict[str, Any]:
        return {
            **super().drop_tables_undo(tables),
            "containers": {group_of(pod): self.server for pod in self.pods()},
        }


class PostgresOperator:
    """Finds PostgreSQL clusters by the labels that their operators set on pods. Implements `DatabaseOperator`."""

    engine = ENGINE.name

    @property
    def selector(self) -> str:
        return "; ".join(f"{family.marks} ({family.name})" for family in POSTGRES_FAMILIES)

    def discover(
        self, cluster: ConnectedCluster, namespaces: Collection[str] = ()
    ) -> list[Postgres]:
        databases: dict[tuple[str, ...], Postgres] = {}
        for family in POSTGRES_FAMILIES:
            for pod in cluster.resource("v1", "Pod").list(labels=family.marks):
                namespace = pod["metadata"]["namespace"]
                labels = labels_of(pod)
                name = labels.get(family.group, "")
                citus_group = labels.get(CITUS, "")
                if name and is_judged(namespace, namespaces):
                    server = family.container or str(pod["spec"]["containers"][0]["name"])
                    database = Postgres(cluster, family, namespace, name, server, citus_group)
                    databases.setdefault((namespace, name, family.name, citus_group), database)

        return [databases[key] for key in sorted(databases)]


DATABASE_OPERATORS: list[DatabaseOperator] = [PostgresOperator()]
