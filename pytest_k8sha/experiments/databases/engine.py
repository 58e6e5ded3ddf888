"""What a database product implements: how to recognize its servers, and a session with one of them.

Discovery, test tables, replication checks and fault experiments are built on this, and are the same for every product.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.writes.data_loss.writes import Record

_LOGIN = Path(__file__).with_name("login.sh").read_text()


@dataclass(frozen=True)
class Login:
    """Where a container keeps the credentials of its server. It holds no secret. Empty fields mean the defaults of the
    product's common images."""

    user: str = ""
    password_env: str = ""
    password_file: str = ""
    port: int = 0
    host: str = ""
    """The address to connect to, instead of the server in the container. Only engines with `Engine.proxies` get one."""

    def shell(self, script: str, *arguments: str) -> list[str]:
        """Returns the command that runs a script in the container, with ``arguments`` as ``$1`` and so on.

        The script can read ``$login_user``, ``$login_password``, ``$login_port`` and ``$login_host``, which may be
        empty. Its function ``first_of NAME...`` prints the first of these environment variables that is set, or the
        file ``NAME_FILE``.
        """
        login = [self.user, self.password_env, self.password_file, str(self.port or ""), self.host]
        return ["sh", "-c", _LOGIN + script, "k8sha", *login, *arguments]


@dataclass(frozen=True)
class Server:
    """A container that runs a database server.

    `Engine.connect` gets it. A `Session` can run the database's client in it::

        def query(server, statement):
            command = ["exampledb-cli", "--execute", statement]
            pod = f"pod/{server.pod}"
            return server.cluster.execute(pod, command, server.namespace, container=server.container)
    """

    cluster: ConnectedCluster
    namespace: str
    pod: str
    container: str
    login: Login = field(default_factory=Login)

    def __str__(self) -> str:
        return f"pod {self.namespace}/{self.pod}"


@dataclass(frozen=True)
class Endpoint:
    """An address through which clients write to a database. ``name`` is for reports.

    For example::

        endpoint = Endpoint.of_service("db-primary", "shop", 5432, is_proxy=False)
        assert endpoint.host == "db-primary.shop.svc"
    """

    name: str
    host: str
    port: int
    is_proxy: bool = False
    """Whether it may be a proxy. A proxy may send reads to replicas."""
    monitored: str = ""
    """If set, ``host`` lists the addresses of Sentinels, and this is their name for the database."""

    @classmethod
    def of_service(cls, name: str, namespace: str, port: int, *, is_proxy: bool) -> Endpoint:
        """Returns the endpoint of a Service. ``name`` may be ``NAME.NAMESPACE``, for one in another namespace."""
        host = f"{name}.svc" if "." in name else f"{name}.{namespace}.svc"
        return cls(f"Service {name}:{port}", host, port, is_proxy)


@dataclass(frozen=True)
class Status:
    """What a database server reports about itself.

    `Session.status` returns it::

        def status(self):
            info = self.request("INFO")
            return Status(primary=info["role"] == "primary", identifiers=frozenset({info["group"]}))
    """

    primary: bool
    identifiers: frozenset[str] = frozenset()
    """Servers of one namespace that have an identifier in common belong to one database."""
    shard: str = ""
    """Each shard is a database of its own, even if one StatefulSet runs all of them."""
    holds_data: bool = True
    """False for a server that only votes or routes, such as an arbiter."""
    writable_replica: str = ""
    """If this is a replica that would accept a client's write: the setting that allows it, and how to change it."""
    component: str = ""
    """For multi-primary replication: the same for all primaries that agree on each write. Otherwise empty."""
    delayed: bool = False
    """Whether this replica is configured to apply writes late. Only `Session.replication_problem` can judge it."""


@dataclass(frozen=True)
class Replication:
    """How a primary replicates. It explains the result of a failover experiment.

    `Session.replication` returns it::

        def replication(self):
            return Replication(
                mode="asynchronous replication",
                setting="min_acks is 0",
                synchronous=False,
                loss_remedy="set min_acks to 1",
            )
    """

    mode: str
    """The subject of a sentence, such as ``asynchronous replication``."""
    setting: str
    """The settings that decide whether a write can be lost, with their values."""
    synchronous: bool
    """Whether the primary now waits for another member before it acknowledges a write."""
    failover: bool | None = None
    """Whether a lost primary is replaced automatically. None if the server cannot know; see `Engine.managers`."""
    detection: float | None = None
    """The configured seconds after which a silent primary counts as lost, if known."""
    outage_remedy: str = ""
    loss_remedy: str = ""
    replaced_if_partitioned: bool = False
    """Whether a primary that is partitioned from the other members and the voters is always meant to be replaced."""
    prevents: frozenset[str] = frozenset()
    """Which of ``stale-read``, ``value-vanished`` and ``own-write-missing`` the product's documentation rules out with
    these settings."""
    service_remedy: str = ""
    """For a Service that does not follow a failover, if an operator generates it."""


class Session(Protocol):
    """A client session with one server. It connects on first use and after an error. One thread uses it at a time.

    Every method raises `experiments.writes.data_loss.stores.SqlRefused` if it certainly changed nothing, which
    includes a failed connection, and another `K8shaError` if the result is unknown. A table is whatever holds a list of
    records. Its name has only lower-case letters, digits and underscores.

    A session may also have ``numbers(table)``, which returns only the numbers of the records, with the server's default
    consistency. The experiments call it several times a second, and otherwise `read`.

    `Engine.connect` returns it. The checks call it like this::

        with contextlib.closing(engine.connect(server, 5.0)) as session:
            if session.status().primary:
                session.create("ledger")
                session.write("ledger", 1, b"first")
                assert session.read("ledger") == [Record(1, b"first")]
                session.drop("ledger")
    """

    def status(self) -> Status: ...

    def replication(self) -> Replication:
        """Called on a primary."""

    def create(self, table: str) -> None:
        """Creates an empty table on a primary. Does not wait for replicas if that can be avoided."""

    def drop(self, table: str) -> None:
        """Drops the table on a primary, if it exists. Does not wait for replicas if that can be avoided."""

    def write(self, table: str, seq: int, payload: bytes) -> str:
        """Appends a record as an ordinary client would, with the server's default durability.

        Returns the primary's term, which sorts after that of the previous primary, or an empty string if the product
        has no terms. A read-only replica must refuse the write, even if the session's user could override that.
        """

    def read(self, table: str) -> list[Record]:
        """Returns the records that this server has, also if it is a replica."""

    def replication_problem(self) -> str:
        """Returns why this replica does not replicate, or an empty string if the server knows no reason."""

    def close(self) -> None: ...


@dataclass(frozen=True)
class Engine:
    """A database product: how to recognize its servers, and how to connect to one.

    For example::

        engine = Engine(
            "ExampleDB",
            programs=frozenset({"exampledbd"}),
            keywords="exampledb",
            images="exampledb(-server)?",
            port=7000,
            connect=ExampleSession,  # a Session
        )
        DatabaseSystem(engines=[engine])
    """

    name: str
    """The name in reports, such as ``MySQL``."""
    programs: frozenset[str]
    """The process names of its servers."""
    keywords: str
    """A regular expression. A container is examined if its image, command, name or variable names match it."""
    images: str
    """A regular expression for the last part of the names of its server images. It is used for containers whose
    processes cannot be listed."""
    port: int
    connect: Callable[[Server, float], Session]
    """Returns a session whose requests time out after that many seconds."""
    managers: str = ""
    """A regular expression for the programs and commands that promote a replica. If the server has no failover of its
    own, and nothing in its namespace matches, the database has none."""
    database_class: type[Any] | None = None
    """A subclass of `experiments.databases.pod_database.PodDatabase`, for example one that restores dumps."""
    clients_can_wait: bool = False
    """Whether ``database_class`` implements `PodDatabase.wait_for_replicas`."""
    is_voter: Callable[[Object, Status | None], bool] | None = None
    """Whether a container's spec shows that its server holds no data, where the server does not say so itself. The
    status is None if it could not be asked."""
    proxies: str = ""
    """A regular expression for the images and container names of its pools and proxies. Set it only if the sessions
    connect to `Login.host`: the experiments then also write through Services and pools."""
    proxy_ports: frozenset[int] = frozenset()
    """The ports on which those usually accept writes, besides ``port``."""


DATABASE_ENGINES: ExtensionPoint[Engine] = ExtensionPoint("DatabaseSystem.engines", Engine)
