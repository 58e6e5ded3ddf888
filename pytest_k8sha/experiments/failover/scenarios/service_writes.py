"""Numbered writes to a service that implements the ledger protocol, for failover scenarios and drills.

The mechanism sends users to one member, and so hides a second writer. Other clients write to each member directly.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.cleanup.undo_names import BOOK
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import EnvironmentFailure, Inconclusive
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.writes.data_loss.split_brain import AcknowledgedWrite, taken
from pytest_k8sha.experiments.writes.data_loss.stores import HttpStore
from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter, threads_for, writing

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.failover.plan import Service
    from pytest_k8sha.experiments.probes.interval import Interval
    from pytest_k8sha.experiments.writes.data_loss.loss import Loss
    from pytest_k8sha.experiments.writes.data_loss.writes import Record

DIRECT_RATE = 5.0
"""The most writes per second of a client that bypasses the mechanism."""

_ANSWER_TIMEOUT = 60.0
_RETRY_TIMEOUT = 10.0


class Book:
    """A new name under which a service stores the records of one client. It is in the journal of ``cluster``, if there
    is one, until it is deleted or released."""

    def __init__(self, service_url: str, cluster: ConnectedCluster | None) -> None:
        self._name = nonce("k8sha")
        self._cluster = cluster
        self.url = self.at(service_url)
        undo_spec = {"of": BOOK, "url": self.url}
        subject = f"the records {self.url}"
        self._entry = undo.begin(cluster, subject, undo_spec=undo_spec) if cluster else 0

    def at(self, url: str) -> str:
        """Returns the address of the records at the service's or a member's ``url``."""
        return f"{url.rstrip('/')}/{self._name}"

    def delete(self) -> None:
        """Deletes the records. Raises as `forget` does, and then stays in the journal."""
        forget(self.url, _RETRY_TIMEOUT)
        self.release()

    def release(self) -> None:
        """Journals that the service has no such records."""
        if self._cluster:
            undo.end(self._cluster, self._entry)


class Store(HttpStore):
    """Records from a response header which member handled each write, and the last read."""

    def __init__(self, url: str, header: str, timeout: float = 1.0) -> None:
        super().__init__(url, timeout=timeout)
        self._header = header.lower()
        self.members: dict[int, str] = {}
        self.reader = ""

    def answered(self, seq: int, reply: http_request.Reply) -> None:
        self.members[seq] = reply.headers.get(self._header, "")

    def shown(self, reply: http_request.Reply) -> None:
        self.reader = reply.headers.get(self._header, "")


@dataclass
class Client:
    """One client that writes. ``records_url`` is where users find its records."""

    writer: LedgerWriter
    store: Store
    records_url: str

    def acks(self) -> list[AcknowledgedWrite]:
        """Returns the acknowledged writes. The member is empty if the response did not name it."""
        return taken(self.writer.ledger.acknowledged(), lambda seq: self.store.members.get(seq, ""))

    def answered(self, after: float, before: float) -> int:
        """Counts the writes sent after ``after`` that got any response, even a refusal, before ``before``."""
        ended = self.writer.ledger.samples()
        return sum(s.k in self.store.members and after < s.sent and s.done < before for s in ended)


@dataclass
class ServiceWrites:
    """The writes of ``users``, and of the ``direct`` client of each member that has a URL."""

    service: Service
    users: Client
    direct: dict[str, Client]

    @property
    def clients(self) -> dict[str, Client]:
        """All clients, by their name in findings."""
        direct = {f"clients beside {member}": client for member, client in self.direct.items()}
        return {"users": self.users, **direct}

    def acks(self) -> list[AcknowledgedWrite]:
        """Returns the acknowledged writes of all clients."""
        return [ack for client in self.clients.values() for ack in client.acks()]

    def compare(self, client: Client, inject: Interval, ignore: Collection[int] = ()) -> Loss:
        """Returns what a client has lost, as users see it (see `LedgerWriter.compare`).

        Raises `Inconclusive` if the records cannot be read.
        """
        return client.writer.compare(partial(self._read, client), inject=inject, ignore=ignore)

    def _read(self, client: Client) -> list[Record]:
        """Reads the records from the member that takes the writes: if reads are shared, another one may still have what
        the writer lost. If the writer serves no read for a while, accepts another member's response."""
        store = Store(client.records_url, self.service.header)
        deadline: clock.Deadline | None = None

        def read_from_writer() -> list[Record] | None:
            nonlocal deadline
            try:
                records = store.read()
            except Inconclusive:  # users are not served yet
                return None

            deadline = deadline or clock.Deadline(_RETRY_TIMEOUT)
            latest = max(self.users.acks(), key=lambda ack: ack.settled, default=None)
            is_writer = latest is None or store.reader == latest.member
            return records if is_writer or deadline.passed else None

        records = eventually(
            read_from_writer,
            what="the writes are read",
            timeout=_ANSWER_TIMEOUT + _RETRY_TIMEOUT,
            growth=1.0,
            accept=lambda records: records is not None,
        )
        return records or []


@contextmanager
def service_writes(
    service: Service,
    member_urls: Mapping[str, str],
    new_book: Callable[[], Book],
    folder: Path,
    *,
    rate: float,
    timeout: float,
) -> Iterator[ServiceWrites]:
    """Writes during the block, with the ledgers in ``folder``. The caller deletes the books afterwards."""
    with ExitStack() as stack:

        def start(url: str, rate: float) -> Client:
            book = new_book()
            store = Store(book.at(url), service.header, timeout)
            writer = writing(store, folder, rate=rate, threads=threads_for(rate, timeout))
            return Client(stack.enter_context(writer), store, book.url)

        users = start(service.url, rate)
        direct = {name: start(url, min(rate, DIRECT_RATE)) for name, url in member_urls.items()}
        yield ServiceWrites(service, users, direct)


def forget(url: str, timeout: float) -> None:
    """Deletes a book from the service, retrying until it responds. One that is already gone is not an error.

    Raises `WaitTimeout`, and `EnvironmentFailure` if the service refuses.
    """

    def deleted() -> bool:
        try:
            reply = http_request.ask("DELETE", url, timeout=_ANSWER_TIMEOUT)
        except OSError:
            return False

        if 300 <= reply.status < 500 and reply.status != 404:
            raise EnvironmentFailure(f"DELETE {url} returned {reply.status}: {reply.text[:200]}")
        return reply.status < 500

    eventually(deleted, what=f"{url} is removed", timeout=timeout)
