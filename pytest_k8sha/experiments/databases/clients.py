"""The clients of a failover trial that act as applications do: they stay connected, and read what was written."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, K8shaError
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.pod_status import container_statuses, is_serving
from pytest_k8sha.experiments.databases.engine import Server
from pytest_k8sha.experiments.probes.polling import Poller
from pytest_k8sha.experiments.writes.data_loss.read_anomalies import Read, as_bits
from pytest_k8sha.experiments.writes.data_loss.stores import TIMEOUT, SqlRefused
from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter
from pytest_k8sha.experiments.writes.data_loss.writes import Record, WriteOutcome

if TYPE_CHECKING:
    from pytest_k8sha.experiments.databases.engine import Endpoint, Session
    from pytest_k8sha.experiments.databases.pod_database import PodDatabase
    from pytest_k8sha.experiments.probes.sample import Sample
    from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger

RATE = 4.0
"""Writes per second to each member, and through each endpoint."""

READ_INTERVAL = 0.5
"""Seconds between two rounds of reads from the primary."""


def read_numbers(session: Session, client: str, table: str) -> Read:
    """Reads a table with the server's default consistency. Raises as `Session`."""
    invoked = clock.now()
    numbers = getattr(session, "numbers", None)
    values = as_bits(numbers(table) if numbers else (record.seq for record in session.read(table)))
    return Read(client, invoked, clock.now(), values)


def client_pod(database: PodDatabase, primary: str) -> str:
    """Returns the replica in whose container the clients run, if possible on another node than the primary's. Returns
    an empty string if there is no replica."""
    nodes = {
        name_of(pod): pod["spec"].get("nodeName") for pod in database.pods() if is_serving(pod)
    }
    return max(
        nodes.keys() - {primary},
        key=lambda name: (nodes[name] != nodes.get(primary), name),
        default="",
    )


class EndpointClient(LedgerWriter):
    """Writes to its own table through an endpoint, and reads the table after each write. It keeps its connection until
    that is closed or a request times out. A client of Sentinel also drops it after a refused write, and with
    ``clients_reconnect`` so does any client that has reached a replica."""

    def __init__(
        self, database: PodDatabase, endpoint: Endpoint, pod: str, table: str, ledger: Ledger
    ) -> None:
        super().__init__(ledger, self, rate=RATE, threads=1)
        self.endpoint = endpoint
        self.pod = pod
        self.table = table
        self.reads: list[Read] = []
        self.error = ""
        """The error of the last write that failed."""
        self.stays_on_replica = False
        """Whether that write reached a server that is not a primary, and the client kept the connection."""
        self._database = database
        self._container = ""
        self._outcome = WriteOutcome.OK

    def connect(self, primary: str) -> None:
        """Writes the first record directly to the primary. Raises `K8shaError` unless the client can read that record
        through the endpoint, which proves that it leads to this database, and can add another."""
        database = self._database
        error = Inconclusive("there is no login")
        self._container = self._container_id()
        with closing(database.session(primary)) as session:
            self._write_first(session)

        login = replace(database.login, host=self.endpoint.host, port=self.endpoint.port)
        server = Server(
            database.cluster, database.namespace, self.pod, database.container(self.pod), login
        )
        for session in database.client_sessions(server, self.endpoint, self.table, TIMEOUT):
            try:
                if not read_numbers(session, self.endpoint.name, self.table).values:
                    raise Inconclusive("it does not return what was written to the primary")
                self._write_first(session)
            except K8shaError as failure:
                session.close()
                error = Inconclusive(failure.problem)
            else:
                return

        raise error

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        try:
            self._session.write(self.table, seq, payload)
            self._outcome = WriteOutcome.OK
        except K8shaError as error:
            self.error = error.problem.partition("\n")[0]
            self._outcome = (
                WriteOutcome.FAIL if isinstance(error, SqlRefused) else WriteOutcome.INFO
            )
        return self._outcome

    def read(self) -> list[Record]:
        return self._session.read(self.table)

    def close(self) -> None:
        self._session.close()

    def _write_first(self, session: Session) -> None:
        """Uses a new session. Raises `Inconclusive` unless it accepts a write."""
        self._session = session
        with self.ledger.write() as attempt:
            attempt.outcome = self.write(attempt.seq, attempt.payload)
        if attempt.outcome is not WriteOutcome.OK:
            raise Inconclusive(self.error)

    def _send(self, slot: Sample) -> None:
        """Makes one write, and then one read if it succeeded."""
        super()._send(slot)
        if self._outcome is WriteOutcome.OK:
            with suppress(K8shaError):
                self.reads.append(read_numbers(self._session, self.endpoint.name, self.table))
            return

        is_refused = self._outcome is WriteOutcome.FAIL
        is_sentinel = bool(self.endpoint.monitored)
        is_on_replica = is_refused and not is_sentinel and self._is_connected_to_replica()
        reconnects = is_sentinel or (is_on_replica and self._database.clients_reconnect)
        self.stays_on_replica = is_on_replica and not reconnects
        if is_refused and reconnects:
            self._session.close()

    def _is_connected_to_replica(self) -> bool:
        with suppress(K8shaError):
            return not self._session.status().primary
        return False

    def was_restarted(self) -> bool:
        """Whether the container of the client has ended since `connect`. Its errors then say nothing."""
        with suppress(K8shaError):
            return self._container_id() != self._container
        return True

    def _container_id(self) -> str:
        pod = self._database.cluster.resource("v1", "Pod").get(self.pod, self._database.namespace)
        name = self._database.container(self.pod)
        statuses = container_statuses(pod)
        return next(
            (str(status.get("containerID")) for status in statuses if status["name"] == name), ""
        )


class PrimaryReader(Poller):
    """Reads all tables from the original primary. Reads count only if the server calls itself the primary before and
    after them, since a replica may lag. ``tables`` returns the tables that have records."""

    def __init__(
        self, database: PodDatabase, primary: str, tables: Callable[[], Sequence[str]]
    ) -> None:
        super().__init__("database-reader")
        self.reads: dict[str, list[Read]] = {}
        self._primary = primary
        self._tables = tables
        self._session = database.session(primary, TIMEOUT)

    def look(self) -> float:
        with suppress(K8shaError):
            if self._session.status().primary:
                reads = {
                    table: read_numbers(self._session, self._primary, table)
                    for table in self._tables()
                }
                if self._session.status().primary:
                    for table in reads:
                        self.reads.setdefault(table, []).append(reads[table])
        return READ_INTERVAL

    def end(self) -> None:
        """Raises `Inconclusive` if an unexpected error has ended the reads."""
        has_failed = not self._thread.is_alive()
        super().end()
        self._session.close()
        if has_failed:
            raise Inconclusive(
                "a client of the trial ended early, so its measurements are incomplete"
            )
