"""One member of the example service: a process beside a cluster that keeps all of its data in that cluster's API.

    python -m pytest_k8sha.systems.haproxy.example.service SETTINGS.json

It shows how a service fails over without data loss or split brain:

- It writes only while it holds a lease, which the arbiter grants for a few seconds at a time. The lease is checked
  again before a write is acknowledged, so a frozen process that resumes acknowledges nothing.
- A write is first replicated to the other members. If that fails, the write is acknowledged only after the arbiter
  knows that they are out of sync, so no member without it takes over.
- A member that was down catches up in the background, without blocking users; only then is it reported as in sync.
  One that falls behind repeatedly is retried with a growing delay.
"""

from __future__ import annotations

import json
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from typing import Any

from pytest_k8sha.clusters.kube import kubeconfig
from pytest_k8sha.clusters.kube.client import Client
from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Run
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.safety.guard import Guard
from pytest_k8sha.experiments.failover.http_server import Request, Response, Server
from pytest_k8sha.extension import ApiError, Impact, K8shaError
from pytest_k8sha.systems.haproxy.example.settings import Settings
from pytest_k8sha.systems.haproxy.example.write_lease import WriteBarrier, WriteLease

BOOK = "k8sha.dev/book"
"""The label that selects the records of one ledger."""
_PAUSE = 0.3
_LIST_TIMEOUT = 15.0
"""Timeout in seconds for listing all records of a member."""

_COPY_THREADS = 8
"""Records that are sent concurrently to a member that is catching up."""

_MAX_BLOCKING_COPIES = 4
"""The most records that are sent while writes are paused, and users wait."""

_RESYNC_DELAYS = 1.0, 8.0
"""The first and the longest delay, in seconds, before a member that fell behind is synced again."""

_BACKOFF_RESET = 30.0
"""Seconds that a member must stay in sync for the delay to be reset."""


class ConfigMapRecords:
    """The records in the cluster, each a ConfigMap. Raises `ApiError` and `TransportError`."""

    def __init__(self, client: Client, namespace: str, timeout: float) -> None:
        self._client = client
        self._timeout = timeout
        self._namespace_path = f"/api/v1/namespaces/{namespace}"
        self._path = f"{self._namespace_path}/configmaps"

    def well(self) -> None:
        """Performs an etcd quorum read as a health check."""
        self._client.request("GET", self._namespace_path, timeout=self._timeout)

    def put(self, name: str, text: str) -> None:
        meta = {"name": name, "labels": {BOOK: name.rpartition("-")[0]}}
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta, "data": {"text": text}}
        try:
            self._client.request("POST", self._path, body=body, timeout=self._timeout)
        except ApiError as error:
            if error.status != 409 or self.get(name) != text:  # an identical record is a success
                raise

    def get(self, name: str) -> str | None:
        with ApiError.suppress(404):
            config_map = self._client.request("GET", f"{self._path}/{name}", timeout=self._timeout)
            return str(config_map["data"]["text"])
        return None

    def all(self, book: str = "") -> dict[str, str]:
        query = {"labelSelector": f"{BOOK}={book}" if book else BOOK}
        config_maps = self._client.request("GET", self._path, query=query)["items"]
        return {item["metadata"]["name"]: item["data"]["text"] for item in config_maps}

    def drop(self, name: str) -> None:
        with ApiError.suppress(404):
            self._client.request("DELETE", f"{self._path}/{name}", timeout=self._timeout)

    def clear(self, book: str) -> None:
        self._client.request("DELETE", self._path, query={"labelSelector": f"{BOOK}={book}"})


class Service:
    """A member's request handling and replication.

    ``shelf`` holds its records, ``right`` is its write lease, and ``barrier`` is the barrier that
    pauses writes.
    """

    def __init__(self, settings: Settings, shelf: ConfigMapRecords) -> None:
        self.settings = settings
        self.shelf = shelf
        self.right = WriteLease(settings)
        self.barrier = WriteBarrier()
        self.copying = 0
        """The term in which every write is replicated before it is acknowledged; 0 if they are not."""
        self._owed: dict[str, str] = {}
        """Records that were written while the other members catch up, which they may be missing."""
        self._sync_delay = _RESYNC_DELAYS[0]
        self._in_sync_since = 0.0
        self._next_sync = clock.Deadline(0.0)
        self._seen = 0

    def write(self, name: str, text: str) -> bool:
        """Stores and replicates a record. Returns whether the write may be acknowledged."""
        with self.barrier.through():
            term = self.right.held()
            if not term:
                return False

            self.shelf.put(name, text)
            if self.copying != term:
                self._owed[name] = text  # after the put, so it is either in our listing or here
            elif not self._replicate(term, {name: text}) and self.copying:
                # Only the first failed write reports it.
                self._back_off()

            # A write that was not replicated is acknowledged only once the arbiter knows that the
            # other members are out of sync.
            if self.copying != term and not (self.right.alone or self.right.renew(level=False)):
                return False
            return self.right.held() == term

    def _back_off(self) -> None:
        """Backs off after a failed replication: a member that often falls behind slows down users' writes."""
        steady = self.copying and clock.now() - self._in_sync_since > _BACKOFF_RESET
        self._sync_delay = (
            _RESYNC_DELAYS[0] if steady else min(2 * self._sync_delay, _RESYNC_DELAYS[1])
        )
        self._next_sync = clock.Deadline(self._sync_delay)
        self.copying = 0

    def _replicate(self, term: int, records: dict[str, str]) -> bool:
        """Replicates records within half of the request timeout, since a user waits for both the write and its
        copies."""
        timeout = self.settings.timeout / 2
        return all(
            self._send_records(url, "PUT", records, term, timeout)
            for url in self.settings.peers.values()
        )

    def _request_peer(
        self, url: str, method: str, path: str, term: int, text: str = "", timeout: float = 0.0
    ) -> int:
        """Sends a request to another member. Returns the status, or 0 if there is no response."""
        headers = {**self.settings.headers, "X-Term": str(term)}
        timeout = timeout or self.settings.timeout
        try:
            return http_request.ask(
                method, url + path, text.encode(), timeout=timeout, headers=headers
            ).status
        except OSError:
            return 0

    def catch_up(self) -> None:
        """Syncs the other members and then reports that to the arbiter. Users keep writing, and wait only for the last
        few records."""
        term = self.right.held()
        peers = self.settings.peers
        if not term or self.copying == term or not self._next_sync.passed:
            return

        self._owed.clear()  # what was written before is in our own list below
        if not all(self._sync_peer(url, term) for url in peers.values()):
            return

        while len(self._owed) > _MAX_BLOCKING_COPIES:
            pending = dict(self._owed.popitem() for _ in range(len(self._owed)))
            if not all(self._send_records(url, "PUT", pending, term) for url in peers.values()):
                return

        with self.barrier.closed():
            if self._replicate(term, self._owed):
                self.copying = term
                self._in_sync_since = clock.now()
                self.right.renew(level=True)
            else:
                self._back_off()

    def _sync_peer(self, url: str, term: int) -> bool:
        """Sends a peer the records that it is missing, and deletes those that only it has: they were never
        acknowledged."""
        theirs = self._digests(url)  # first: a concurrent write reaches our store before theirs
        if theirs is None:
            return False

        ours = self.shelf.all()
        identical = {name for name in ours.keys() & theirs if theirs[name] == _digest(ours[name])}
        # Records are immutable, so those that differ are deleted first.
        return self._send_records(
            url, "DELETE", dict.fromkeys(theirs.keys() - identical, ""), term
        ) and self._send_records(
            url, "PUT", {name: ours[name] for name in ours.keys() - identical}, term
        )

    def _send_records(
        self, url: str, method: str, records: dict[str, str], term: int, timeout: float = 0.0
    ) -> bool:
        """Sends records, and returns whether all arrived. Those that did need not be sent again."""

        def send(name: str) -> bool:
            return (
                self._request_peer(url, method, f"/copies/{name}", term, records[name], timeout)
                == 200
            )

        if len(records) < 2:  # a single user write needs no thread pool
            return all(map(send, records))

        with ThreadPoolExecutor(_COPY_THREADS) as pool:
            return all(list(pool.map(send, records)))

    def _digests(self, url: str) -> dict[str, str] | None:
        try:
            reply = http_request.ask(
                "GET", f"{url}/copies", timeout=_LIST_TIMEOUT, headers=self.settings.headers
            )
            if reply.status != 200:
                return None
            return dict(json.loads(reply.body))
        except OSError, ValueError:
            return None

    def answer(self, request: Request) -> Response:
        response = self._dispatch(request)
        return Response(
            response.status, response.body, {**response.headers, "X-Member": self.settings.member}
        )

    def _dispatch(self, request: Request) -> Response:
        try:
            match request.path.strip("/").split("/"):
                case ["health"]:
                    self.shelf.well()
                    return Response(body={"nonce": request.query.get("nonce", "")})
                case ["alive"]:  # says nothing of the cluster: no health check
                    return Response(body={"nonce": request.query.get("nonce", "")})
                case ["books", book, *rest] if len(rest) < 2:
                    return self._book(request, book, *rest)
                case ["right" | "copies", *rest] if (
                    request.headers.get("Authorization") != f"Bearer {self.settings.token}"
                ):
                    return Response(401, "this is for the arbiter and the other members")
                case ["right"]:
                    return self._answer_lease_change(request.query.get("held") == "yes")
                case ["copies", *rest]:
                    return self._copy(request, *rest)
        except K8shaError as error:
            return Response(503, str(error))
        return Response(404, "no such path")

    def _book(self, request: Request, book: str, number: str = "") -> Response:
        """Handles a user's request to write, read or delete the records of a ledger.

        Only the lease holder serves reads, because another member may be behind.
        """
        name = f"{book}-{number}"
        term = self.right.held()
        if request.method == "PUT" and number:
            written = self.write(name, request.body.decode())
            return Response(
                200 if written else 503, "" if written else "this member may not write now"
            )

        body: Any = ""
        if request.method == "DELETE" and term and not number:
            self.shelf.clear(book)
            for url in self.settings.peers.values():
                self._request_peer(url, "DELETE", f"/copies/{book}-*", term)
        elif number:
            body = self.shelf.get(name)
        else:
            body = {key.rpartition("-")[2]: text for key, text in self.shelf.all(book).items()}

        if not term or self.right.held() != term:
            return Response(503, "this member does not serve now")
        if body is None:
            return Response(404, "no such record")
        return Response(body=body)

    def _answer_lease_change(self, granted: bool) -> Response:  # noqa: FBT001 - as the arbiter says it
        if granted:
            return Response(200 if self.right.renew() else 409)
        with self.barrier.closed():
            self.right.end()
        return Response()

    def _copy(self, request: Request, name: str = "") -> Response:
        """Handles replication: lists the digests of all records, or applies a peer's change."""
        if not name:
            return Response(body={name: _digest(text) for name, text in self.shelf.all().items()})

        term = int(request.headers.get("X-Term") or 0)
        self._seen = max(self._seen, self.right.term)
        if term < self._seen:
            return Response(409, f"term {term} is over")  # from a deposed writer

        self._seen = term
        if request.method == "PUT":
            self.shelf.put(name, request.body.decode())
        elif name.endswith("-*"):
            self.shelf.clear(name.removesuffix("-*"))
        else:
            self.shelf.drop(name)
        return Response()


def _digest(text: str) -> str:
    return sha256(text.encode()).hexdigest()


def serve(
    settings: Settings,
    kind: type[Service] = Service,
    records: type[ConfigMapRecords] = ConfigMapRecords,
) -> None:
    """Serves until the process exits."""
    private = Path(settings.private)
    run = Run(id=settings.run, owner="example", expires=int(clock.epoch()) + 86400)
    guard = Guard(cluster=settings.member, ceiling=Impact.DISRUPT, run=run)
    connect = kubeconfig.load(settings.kubeconfig, settings.context).connector(private)
    client = Client(connect, guard=guard, private=private, who="example")
    service = kind(settings, records(client, settings.namespace, settings.timeout))
    server = Server(settings.listen, service.answer, threads=48)

    def renew() -> None:
        while True:
            service.right.renew()
            clock.pause(_PAUSE)

    def catch_up() -> None:
        while True:
            with suppress(K8shaError):
                service.catch_up()
            clock.pause(_PAUSE)

    for work in (renew, catch_up):
        threading.Thread(target=work, daemon=True).start()

    server.serve_forever()


if __name__ == "__main__":
    serve(Settings(**json.loads(Path(sys.argv[1]).read_text())))
