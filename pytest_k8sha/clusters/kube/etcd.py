"""A client for individual etcd members: JSON over TLS, through the gRPC gateway on the client port.

https://etcd.io/docs/v3.6/dev-guide/api_grpc_gateway/ has the paths. Writes are refused below the impact *disrupt*, like
requests to Kubernetes.
"""

from __future__ import annotations

import base64
import http.client
import io
import itertools
import json
import re
import socket
import ssl
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple, Self, cast
from urllib.parse import urlsplit

from pytest_k8sha.clusters.kube.transport.tls import closing
from pytest_k8sha.core import clock, files
from pytest_k8sha.core.errors import ApiError, ImpactRefused, TransportError
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.network import trust_store

TIMEOUT = 3.0
"""The request timeout in seconds. A member without quorum takes 7 s to time out a linearizable request."""

PAGE = 5000
"""The maximum number of keys per page in `Etcd.content`."""
_ALL = {"key": "AA==", "range_end": "AA=="}
"""The key 0x00 and the range end 0x00: everything."""

_CHANGING = frozenset(
    {
        "/v3/kv/put",
        "/v3/kv/txn",
        "/v3/kv/compaction",
        "/v3/maintenance/defragment",
        "/v3/cluster/member/add",
    }
)

_PIPELINED = 64
"""The writes that are sent at once. Their responses fit into the buffer of a socket."""
_UNIX = "unix://"
_QUOTA_METRIC = re.compile(rb"^etcd_server_quota_backend_bytes (\S+)$", re.MULTILINE)
_ERROR_KINDS: dict[type[Exception], str] = {
    ssl.SSLError: "tls",  # first: a rejected certificate is a ValueError too
    TimeoutError: "timeout",
    ConnectionRefusedError: "refused",
    ValueError: "truncated",
    ConnectionError: "reset",
}


@dataclass(frozen=True)
class EtcdAccess:
    """The URL of each etcd member, in member order, and the PEM files of the CA and of a trusted client certificate. A
    URL such as ``unix:///a/socket`` needs no files."""

    urls: tuple[str, ...]
    ca: Path = Path()
    cert: Path = Path()
    key: Path = Path()


@dataclass(frozen=True)
class Status:
    """The status that a member reports (``Maintenance.Status``). Sizes are in bytes, and ids are hexadecimal as in
    etcdctl. ``leader`` is ``0`` if the member has no leader."""

    member: str
    leader: str
    version: str
    term: int
    index: int
    size: int
    in_use: int
    quota: int
    learner: bool
    errors: tuple[str, ...]


@dataclass(frozen=True)
class EtcdMember:
    """A member, as etcd's list of members describes it."""

    id: str
    name: str
    learner: bool
    client_urls: tuple[str, ...]


class KeyValue(NamedTuple):
    """A live key with everything that a restore must keep."""

    key: bytes
    value: bytes
    create_revision: int
    mod_revision: int
    version: int
    lease: int


@dataclass(frozen=True)
class WatchEnd:
    """The result of a watch: the number of ``events`` received, and the revision of a compaction error (0: none)."""

    events: int
    compacted: int


class Etcd:
    """The members of one cluster's etcd. ``member`` is an index into `EtcdAccess.urls`.

    Every method raises `TransportError` (no usable response) and `ApiError` (etcd rejected the request). ``timeout`` is
    in seconds.
    """

    def __init__(self, access: EtcdAccess, ceiling: Impact) -> None:
        self._access = access
        self._ceiling = ceiling
        self._kept: dict[int, http.client.HTTPConnection] = {}

    @property
    def urls(self) -> tuple[str, ...]:
        return self._access.urls

    def __len__(self) -> int:
        return len(self._access.urls)

    @cached_property
    def _tls(self) -> ssl.SSLContext:
        context = closing(trust_store.client_context(cafile=str(self._access.ca)))
        context.load_cert_chain(self._access.cert, self._access.key)
        return context

    # --- reads ---

    def status(self, member: int, *, timeout: float = TIMEOUT) -> Status:
        """Returns the status of one member. Does not need quorum."""
        response = self.ask(member, "/v3/maintenance/status", timeout=timeout)
        return Status(
            member=_hex(response.get("header", {}).get("member_id")),
            leader=_hex(response.get("leader")),
            version=str(response.get("version", "")),
            term=int(response.get("raftTerm", 0)),
            index=int(response.get("raftIndex", 0)),
            size=int(response.get("dbSize", 0)),
            in_use=int(response.get("dbSizeInUse", 0)),
            quota=int(response.get("dbSizeQuota", 0)),
            learner=bool(response.get("isLearner", False)),
            errors=tuple(map(str, response.get("errors") or [])),
        )

    def quota(self, member: int, *, timeout: float = TIMEOUT) -> int:
        """The member's storage quota in bytes, or 0 if it is unknown. Before 3.6 only etcd's metrics report it."""
        quota = self.status(member, timeout=timeout).quota
        if quota:
            return quota

        with self._request(member, "/metrics", None, timeout) as response:
            match = _QUOTA_METRIC.search(response.read())
            return int(float(match[1])) if match else 0

    def members(self, member: int, *, timeout: float = TIMEOUT) -> list[EtcdMember]:
        """The list of members as one member has it."""
        response = self.ask(member, "/v3/cluster/member/list", timeout=timeout)
        return [
            EtcdMember(
                id=_hex(entry.get("ID")),
                name=str(entry.get("name", "")),
                learner=bool(entry.get("isLearner", False)),
                client_urls=tuple(entry.get("clientURLs") or ()),
            )
            for entry in response.get("members") or []
        ]

    def alarms(self, member: int, *, timeout: float = TIMEOUT) -> list[tuple[str, str]]:
        """The raised alarms: the id of the member that raised it, and its name such as ``NOSPACE``."""
        response = self.ask(member, "/v3/maintenance/alarm", {"action": "GET"}, timeout=timeout)
        alarms = response.get("alarms") or []
        return [(_hex(alarm.get("memberID")), str(alarm.get("alarm", "NONE"))) for alarm in alarms]

    def healthy(self, member: int, *, timeout: float = TIMEOUT) -> bool:
        """Whether the member has quorum, tested by a linearizable read of a key that need not exist."""
        self.ask(member, "/v3/kv/range", {"key": _b64(b"health")}, timeout=timeout)
        return True

    def value(self, member: int, key: str, *, timeout: float = TIMEOUT) -> bytes | None:
        """The raw value of a key as this member has stored it (a serializable read); None where there is none."""
        body = {"key": _b64(key.encode()), "serializable": True}
        pairs = self.ask(member, "/v3/kv/range", body, timeout=timeout).get("kvs") or []
        if not pairs:
            return None
        return base64.b64decode(pairs[0].get("value", ""))

    def values(self, member: int, prefix: str, *, timeout: float = TIMEOUT) -> dict[str, bytes]:
        """Returns the raw values of all keys that begin with ``prefix``, by key."""
        # The first key after all that have the prefix.
        end = prefix[:-1] + chr(ord(prefix[-1]) + 1)
        body = {"key": _b64(prefix.encode()), "range_end": _b64(end.encode())}
        pairs = self.ask(member, "/v3/kv/range", body, timeout=timeout).get("kvs") or []
        return {pair.key.decode(): pair.value for pair in map(_key_value, pairs)}

    def revision(self, member: int, *, timeout: float = TIMEOUT) -> int:
        """Returns the revision of the store."""
        response = self.ask(member, "/v3/maintenance/status", timeout=timeout)
        return int(response.get("header", {}).get("revision", 0))

    def content(
        self, member: int, revision: int = 0, *, timeout: float = 60.0
    ) -> dict[bytes, KeyValue]:
        """Every live key as of ``revision`` (0: now), read at one revision throughout, from this member alone."""
        content: dict[bytes, KeyValue] = {}
        body: dict[str, Any] = {**_ALL, "limit": PAGE, "serializable": True}
        while True:
            if revision:
                body["revision"] = revision

            response = self.ask(member, "/v3/kv/range", body, timeout=timeout)
            revision = revision or int(response["header"]["revision"])
            page = [_key_value(pair) for pair in response.get("kvs") or []]
            content.update((pair.key, pair) for pair in page)
            if not response.get("more"):
                return content
            body["key"] = _b64(page[-1].key + b"\0")  # the least key after the last one

    def watch(self, member: int, start: int, *, timeout: float, events: int = 1) -> WatchEnd:
        """Watches all keys from revision ``start`` until ``events`` events arrive, a compaction cancels the watch, or
        ``timeout`` seconds pass."""
        received = 0
        deadline = clock.Deadline(timeout)
        request = {"create_request": {**_ALL, "start_revision": start}}
        try:
            with self._request(member, "/v3/watch", request, max(0.1, deadline.left)) as response:
                while line := response.readline():
                    result = json.loads(line).get("result") or {}
                    received += len(result.get("events") or [])
                    if result.get("canceled"):
                        return WatchEnd(received, int(result.get("compact_revision") or 0))
                    if received >= events or deadline.passed:
                        break
        except TransportError as error:
            if error.kind != "timeout":
                raise
        return WatchEnd(received, 0)

    # --- writes ---

    def compact(self, member: int, revision: int) -> None:
        """Compacts the history before ``revision``, and waits until it is removed from disk."""
        body = {"revision": str(revision), "physical": True}
        self.ask(member, "/v3/kv/compaction", body, timeout=30.0)

    def defragment(self, member: int) -> None:
        """Releases the free pages of one member, which serves no requests meanwhile."""
        self.ask(member, "/v3/maintenance/defragment", timeout=60.0)

    def disarm(self, member: int, whose: str, alarm: str) -> None:
        """Disarms an alarm of the member with the id ``whose``."""
        body = {"action": "DEACTIVATE", "memberID": str(int(whose, 16)), "alarm": alarm}
        self.ask(member, "/v3/maintenance/alarm", body, timeout=10.0)

    def put(self, member: int, key: str, value: bytes, *, timeout: float = TIMEOUT) -> None:
        self.ask(
            member, "/v3/kv/put", {"key": _b64(key.encode()), "value": _b64(value)}, timeout=timeout
        )

    def create(self, member: int, values: Mapping[str, bytes], *, timeout: float = TIMEOUT) -> bool:
        """Creates up to 128 keys in one transaction. Writes nothing and returns False if any of them exists."""
        keys = {_b64(key.encode()): _b64(value) for key, value in values.items()}
        transaction = {
            "compare": [{"key": key, "target": "VERSION", "version": "0"} for key in keys],
            "success": [
                {"request_put": {"key": key, "value": value}} for key, value in keys.items()
            ],
        }
        return bool(self.ask(member, "/v3/kv/txn", transaction, timeout=timeout).get("succeeded"))

    # --- transport ---

    def ask(
        self, member: int, path: str, body: dict[str, Any] | None = None, *, timeout: float
    ) -> dict[str, Any]:
        """Sends one request to one member."""
        if path in _CHANGING or (body or {}).get("action") == "DEACTIVATE":
            self._admit_change(path)
        with self._request(member, path, body or {}, timeout) as answer:
            return _accepted(path, answer.status, answer.read())

    def write_each(self, member: int, path: str, bodies: Iterable[Mapping[str, Any]]) -> None:
        """Sends writes in order over the connection of `keep_alive`, without waiting for one response at a time."""
        self._admit_change(path)
        connection = self._kept[member]
        contents = map(json.dumps, bodies)
        head = f"POST {path} HTTP/1.1\r\nHost: {connection.host}\r\nContent-Length: "
        with self._transport_errors(member, "POST", path):
            while batch := [
                f"{head}{len(text)}\r\n\r\n{text}"
                for text in itertools.islice(contents, _PIPELINED)
            ]:
                connection.send("".join(batch).encode())

                # The socket is not closed as long as a file of it is open.
                with connection.sock.makefile("rb", buffering=0) as file:
                    stream = _Responses(file)
                    responses = [stream.read_response() for _ in batch]

                for status, content in responses:
                    _accepted(path, status, content)

    def _admit_change(self, path: str) -> None:
        if self._ceiling < Impact.DISRUPT:
            raise ImpactRefused(
                f"POST {path} changes etcd, but the impact ceiling is {self._ceiling}; it was not sent"
            )

    @contextmanager
    def keep_alive(self, member: int, *, timeout: float) -> Iterator[None]:
        """Sends the block's requests to a member over one connection. For one thread only."""
        self._kept[member] = self._connection(self.urls[member], timeout)
        try:
            yield
        finally:
            self._kept.pop(member).close()

    @contextmanager
    def _request(
        self, member: int, path: str, body: Mapping[str, Any] | None, timeout: float
    ) -> Iterator[http.client.HTTPResponse]:
        """The response to a POST, or without a body to a GET. Errors while the block reads it raise `TransportError`
        too."""
        method, content = ("GET", None) if body is None else ("POST", json.dumps(body))
        connection = self._kept.get(member) or self._connection(self.urls[member], timeout)
        try:
            with self._transport_errors(member, method, path):
                connection.request(
                    method, path, body=content, headers={"Content-Type": "application/json"}
                )
                with connection.getresponse() as response:
                    yield response
        finally:
            if member not in self._kept:
                connection.close()

    @contextmanager
    def _transport_errors(self, member: int, method: str, path: str) -> Iterator[None]:
        try:
            yield
        except (OSError, http.client.HTTPException, ValueError) as error:
            kind = next(
                (kind for cause, kind in _ERROR_KINDS.items() if isinstance(error, cause)), "other"
            )
            raise TransportError(
                kind, method=method, path=f"{self.urls[member]}{path}", cause=str(error)
            ) from error

    def _connection(self, url: str, timeout: float) -> http.client.HTTPConnection:
        if url.startswith(_UNIX):
            return _SocketConnection(url.removeprefix(_UNIX), timeout)
        parts = urlsplit(url)
        return http.client.HTTPSConnection(
            parts.hostname or "", parts.port, timeout=timeout, context=self._tls
        )


class _SocketConnection(http.client.HTTPConnection):
    def __init__(self, path: str, timeout: float) -> None:
        super().__init__("localhost", timeout=timeout)
        self._path = Path(path)

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        with files.socket_address(self._path) as address:
            self.sock.connect(address)


class _Responses(io.BufferedReader):
    """Stands in for the socket of several responses, so that they share one buffer."""

    def read_response(self) -> tuple[int, bytes]:
        with http.client.HTTPResponse(cast("socket.socket", self)) as response:
            response.begin()
            return response.status, response.read()

    def makefile(self, _mode: str) -> Self:
        return self

    def close(self) -> None:
        """Stays open for the next response."""


def _accepted(path: str, status: int, content: bytes) -> dict[str, Any]:
    """Returns the parsed response. Raises `ApiError` if etcd rejected the request."""
    response = dict(json.loads(content))
    if status != 200:
        raise ApiError(
            status,
            method="POST",
            path=path,
            reason="etcd",
            message=str(response.get("message", response)),
        )
    return response


def _key_value(pair: Mapping[str, Any]) -> KeyValue:
    key = base64.b64decode(pair["key"])
    value = base64.b64decode(pair.get("value") or "")
    created = int(pair.get("create_revision") or 0)
    modified = int(pair.get("mod_revision") or 0)
    return KeyValue(
        key, value, created, modified, int(pair.get("version") or 0), int(pair.get("lease") or 0)
    )


def _hex(number: object) -> str:
    return f"{int(str(number or 0)):x}"


def _b64(raw: bytes) -> str:
    return base64.b64encode(raw).decode()
