"""A store that consists of the ``write`` and ``read`` functions of a test."""

from __future__ import annotations

import inspect
from collections.abc import AsyncIterable, Callable, Iterable, Iterator, Mapping, Sized
from contextlib import contextmanager
from functools import partial
from hashlib import sha256
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.streaming.execute import ExecResult, recorded_commands
from pytest_k8sha.clusters.verbs.replica_choice import preferring
from pytest_k8sha.core.errors import ImpactRefused, NodesSimulated, UsageError
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.runtime import user_functions
from pytest_k8sha.core.runtime.signatures import signature_of
from pytest_k8sha.experiments.probes.function_target import failure_in
from pytest_k8sha.experiments.writes.data_loss.writes import (
    WRITE_TIMEOUT,
    Record,
    StoreUnavailable,
    WriteOutcome,
)

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

_MISTAKES_WITHOUT_FAULT = (LookupError, ArithmeticError, UsageError, ImpactRefused, NodesSimulated)
"""A fault can cause these too: ``pods[0]`` raises `IndexError` while there is no pod."""


class Entries:
    """Converts between the ledger's records and keys and values that need no escaping in a URL, a shell or SQL.

    The keys have a random prefix, so the data of an earlier run never stand in for a lost write.
    """

    def __init__(self) -> None:
        self.newest = 0
        """The highest sequence number so far."""
        self._prefix = nonce("k8sha")
        self._numbers: dict[str, int] = {}
        self._payloads: dict[str, bytes] = {}

    def key(self, seq: int) -> str:
        return f"{self._prefix}-{seq}"

    def add(self, seq: int, payload: bytes) -> tuple[str, str]:
        """Returns the key and the value of a write."""
        key = self.key(seq)
        # With a letter first, no store takes it for a number.
        value = "v" + sha256(payload).hexdigest()[:23]

        self.newest = max(self.newest, seq)
        self._numbers[key] = seq
        self._payloads[value] = payload
        return key, value

    def records(self, pairs: Iterable[Any]) -> list[Record]:
        """Returns the records among pairs of a key and a value. Other keys are the application's own data."""
        records = []
        for pair in pairs:
            if not _is_pair(pair):
                raise _not_pairs(f"a collection of {type(pair).__name__}")

            key, value = pair
            seq = self._numbers.get(_as_text(key))
            if seq is not None:
                records.append(Record(seq, self._payloads.get(_as_text(value), b"")))
        return records


class FunctionStore:
    """Calls the functions with one cluster. The primary and the standby share ``entries``."""

    def __init__(
        self,
        cluster: ConnectedCluster,
        write: Callable[..., object],
        read: Callable[..., object],
        entries: Entries,
    ) -> None:
        self.entries = entries
        self.had_fault = False
        """Whether a fault has been injected into its cluster."""
        self._cluster = cluster
        self._write = write
        self._read = read
        self._replicas: set[str] = set()
        """The pods that could have answered the requests of the last read."""

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        """Raises `StoreUnavailable`, with the reason, unless the write is acknowledged."""
        entry = self.entries.add(seq, payload)
        with self._calling(), recorded_commands() as commands:
            result = user_functions.call(self._write, self._cluster, *entry, timeout=WRITE_TIMEOUT)

        if inspect.isgenerator(result) or inspect.isasyncgen(result):
            raise UsageError(
                "the write function does nothing when it is called, because it uses yield",
                remedy="let it return when the write is acknowledged",
            )

        failure = _failure_in(result) or _ignored_failure(commands.values(), result)
        if failure:
            raise StoreUnavailable(failure)
        return WriteOutcome.OK

    def read(self) -> list[Record]:
        with preferring("") as choice:
            records = self.read_with(self._read)

        self._replicas = choice.replicas
        return records

    def members(self) -> Mapping[str, Callable[[], list[Record]]]:
        """The replicas behind ``read``. Otherwise replicas that share no data pass if the fault spares one."""
        return {f"pod/{name}": partial(self._read_from, name) for name in sorted(self._replicas)}

    def _read_from(self, pod: str) -> list[Record]:
        with preferring(pod):
            return self.read_with(self._read)

    def read_with(self, read: Callable[..., object], *arguments: object) -> list[Record]:
        """Returns the records in ``read(cluster, *arguments)``."""
        pairs: list[object] = []
        self._read_into(pairs, read, *arguments)
        return self.entries.records(pairs)

    def _read_into(
        self, pairs: list[object], read: Callable[..., object], *arguments: object
    ) -> None:
        with self._calling():
            data = user_functions.call(read, self._cluster, *arguments)

        if not isinstance(data, Iterable | AsyncIterable) or isinstance(data, str | bytes):
            raise _not_pairs(type(data).__name__)

        # A generator or a cursor may fail while it is consumed.
        with self._calling():
            if isinstance(data, Iterable):
                pairs.extend(data.items() if isinstance(data, Mapping) else data)
            else:
                user_functions.call(_extend, pairs, data)

    @contextmanager
    def _calling(self) -> Iterator[None]:
        """Turns an error of the test's function into `StoreUnavailable`, unless it is a programming error."""
        try:
            yield
        except user_functions.MISTAKES:
            raise
        except Exception as error:  # each client library has its own errors
            if isinstance(error, _MISTAKES_WITHOUT_FAULT) and not self.had_fault:
                raise
            raise StoreUnavailable(user_functions.describe_error(error)) from error


def require_function(function: object, name: str, *parameters: str) -> None:
    """Raises `UsageError` unless ``function`` can be called with these parameters."""
    expected = f"{name}({', '.join(parameters)})"
    remedy = f"define `def {expected}:`, and pass it without calling it"
    if not callable(function):
        raise UsageError(f"`{name}` is no function", value=type(function).__name__, remedy=remedy)

    try:
        signature_of(function).bind(*parameters)
    except (TypeError, ValueError) as error:
        problem = f"the {name} function cannot be called as {expected}: {error}"
        raise UsageError(problem, remedy=remedy) from None


async def _extend(pairs: list[object], data: AsyncIterable[object]) -> None:
    async for pair in data:
        pairs.append(pair)


def _failure_in(result: object) -> str:
    """Returns the failure that a write function has returned instead of raising it; empty if there is none."""
    return result.failure if isinstance(result, WriteOutcome) else failure_in(result)


def _ignored_failure(commands: Iterable[ExecResult], result: object) -> str:
    """Returns the failure of a command that a write function ran, unless its ``result`` reports a success."""
    failed = [command for command in commands if not command]
    if not failed or result is True or isinstance(result, ExecResult):
        return ""
    return f"a command failed, and write did not return True: {_failure_in(failed[0])}"


def _is_pair(item: Any) -> bool:
    if isinstance(item, str | bytes | Mapping):
        return False
    return isinstance(item, Sized) and len(item) == 2


def _as_text(value: object) -> str:
    if isinstance(value, bytes | bytearray | memoryview):
        value = bytes(value).decode(errors="replace")

    # `echo` adds a newline, and a CHAR column adds spaces.
    return str(value).strip()


def _not_pairs(returned: str) -> UsageError:
    return UsageError(
        "the read function returned neither a mapping nor pairs",
        value=returned,
        remedy="return {key: value, …} or [(key, value), …] with the entries",
    )
