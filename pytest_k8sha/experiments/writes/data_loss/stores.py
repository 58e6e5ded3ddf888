"""Stores that the ledger writes to (ConfigMaps, a file in a pod, an HTTP service), and the type of an SQL client.

An outcome is *fail* only if the write is known not to have happened. Anything uncertain, such as a timeout or a 5xx
after the request was sent, is *info*.
"""

from __future__ import annotations

import base64
import json
from typing import TYPE_CHECKING, Any, Protocol

from pytest_k8sha.clusters.kube.streaming.execute import ExecResult, execute
from pytest_k8sha.core.errors import ApiError, Inconclusive, K8shaError, TransportError
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.network import http_request
from pytest_k8sha.experiments.writes.data_loss.writes import Record, WriteOutcome

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client

TIMEOUT = 5.0
"""Seconds for one write."""

READ_TIMEOUT = 60.0

_UNDECIDED = frozenset({408, 409})
"""Statuses below 500 after which an earlier attempt of the same write may still have been applied."""

_ABSENT = 44
"""The shell's exit code for a missing file."""


class ConfigMapStore:
    """A store for a `Ledger` that creates one ConfigMap per write, in a namespace that the run owns. What the API
    server acknowledges is in etcd.

    For example::

        store = ConfigMapStore(cluster.client, namespace)
        with LedgerWriter(ledger, store, rate=20):
            eventually(ledger.acknowledged)
        assert ledger.compare(store.read()).clean
    """

    def __init__(
        self, client: Client, namespace: str, *, name: str = "", timeout: float = TIMEOUT
    ) -> None:
        self.name = name or nonce("ledger")
        self._maps = client.resource("v1", "ConfigMap")
        self._namespace = namespace
        self._timeout = timeout

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        body = {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": f"{self.name}-{seq}"},
            "binaryData": {"payload": _encoded(payload)},
        }
        path = self._maps.kind.path(self._namespace)
        try:
            self._maps.client.request("POST", path, body=body, timeout=self._timeout)
        except ApiError as error:
            return outcome_of_status(error.status)
        except TransportError as error:
            # Without a connection nothing was sent. After any other error the write may have been applied.
            if error.kind == "refused":
                return WriteOutcome.FAIL
            return WriteOutcome.INFO
        return WriteOutcome.OK

    def read(self) -> list[Record]:
        records = []
        for item in self._maps.list(self._namespace):
            name, _, number = item["metadata"]["name"].rpartition("-")
            if name == self.name:
                records.append(
                    decoded_record(number, (item.get("binaryData") or {}).get("payload", ""))
                )
        return records


class FileStore:
    """A store that appends one line for each write to a file in a running pod, and syncs it. The pod needs ``sh``
    and ``sync``."""

    def __init__(
        self,
        client: Client,
        pod: str,
        namespace: str,
        path: str,
        *,
        container: str = "",
        timeout: float = TIMEOUT,
    ) -> None:
        self._client = client
        self._pod = pod
        self._namespace = namespace
        self._path = path
        self._container = container
        self._timeout = timeout

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        script = 'printf "%s\\n" "$2" >> "$1" && sync'
        try:
            done = self._run(self._timeout, script, f"{seq} {_encoded(payload)}")
        except ApiError, TransportError:
            return WriteOutcome.INFO
        # A line that was written but not synced may or may not survive.
        return WriteOutcome.OK if done.code == 0 else WriteOutcome.INFO

    def read(self) -> list[Record]:
        done = self._run(READ_TIMEOUT, f'[ -e "$1" ] || exit {_ABSENT}; cat < "$1"')
        if done.code == _ABSENT:
            return []
        if done.code:
            raise Inconclusive(
                f"{self._path} in pod {self._namespace}/{self._pod} cannot be read: {done.stderr[:500]}"
            )

        lines = [line.partition(" ") for line in done.stdout.splitlines()]
        return [decoded_record(number, text) for number, _, text in lines]

    def _run(self, timeout: float, script: str, *arguments: str) -> ExecResult:
        command = ["sh", "-c", script, "ledger", self._path, *arguments]
        return execute(
            self._client,
            self._pod,
            self._namespace,
            command,
            container=self._container,
            timeout=timeout,
        )


class HttpStore:
    """A store behind an HTTP service.

    ``PUT URL/NUMBER`` stores a payload (2xx). ``GET URL`` returns a JSON object of base64 payloads by number, or a
    list of ``[NUMBER, PAYLOAD]``; only the list can reveal duplicates.
    """

    def __init__(self, url: str, *, timeout: float = TIMEOUT) -> None:
        self._url = http_request.checked(url).rstrip("/")
        self._timeout = timeout

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        try:
            reply = http_request.ask(
                "PUT", f"{self._url}/{seq}", _encoded(payload).encode(), timeout=self._timeout
            )
        except ConnectionRefusedError:
            return WriteOutcome.FAIL
        except OSError:
            return WriteOutcome.INFO

        self.answered(seq, reply)
        if 200 <= reply.status < 300:
            return WriteOutcome.OK

        return outcome_of_status(reply.status)

    def answered(self, seq: int, reply: http_request.Reply) -> None:
        """Called with every response to a write, including a refusal; for example to record the member."""

    def shown(self, reply: http_request.Reply) -> None:
        """Called with every response to `read`."""

    def read(self) -> list[Record]:
        try:
            reply = http_request.ask("GET", self._url, timeout=READ_TIMEOUT)
            content = json.loads(reply.body) if reply.status == 200 else None
        except (OSError, ValueError) as error:
            raise Inconclusive(f"{self._url} cannot be read: {error}") from error

        self.shown(reply)
        pairs = list(content.items()) if isinstance(content, dict) else content
        if not isinstance(pairs, list) or not all(
            isinstance(pair, (list, tuple)) and len(pair) == 2 for pair in pairs
        ):
            raise Inconclusive(
                f"{self._url} returned HTTP {reply.status} without the payloads by number"
            )

        return [decoded_record(str(number), str(text)) for number, text in pairs]


class SqlRefused(K8shaError):
    """The database reported that it did not execute the statement.

    A `Session` raises it only if the statement certainly changed nothing::

        if reply.code == READ_ONLY:
            raise SqlRefused("the server is a read-only replica")
    """


class Sql(Protocol):
    """A database adapter: any callable that runs one statement."""

    def __call__(self, statement: str) -> list[tuple[Any, ...]]:
        """Runs one statement in a transaction of its own and returns its rows.

        Raises `SqlRefused` when it is known to have changed nothing, and another `K8shaError` when that is not known.
        """


def outcome_of_status(status: int) -> WriteOutcome:
    """Returns the outcome of a write that got an HTTP status of 300 or more."""
    if status < 500 and status not in _UNDECIDED:
        return WriteOutcome.FAIL
    return WriteOutcome.INFO


def _encoded(payload: bytes) -> str:
    return base64.b64encode(payload).decode()


def decoded_record(number: str, text: str) -> Record:
    """Decodes a stored record. If its number is invalid, ``seq`` is None; invalid content counts as corrupt."""
    try:
        payload = base64.b64decode(text, validate=True)
    except ValueError:
        payload = text.encode()
    return Record(int(number) if number.isascii() and number.isdigit() else None, payload)
