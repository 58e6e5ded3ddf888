"""The classes and functions that `faults.calls.agent` had in bfd37659, built on the current ones.

The agent's modules are imported inside the functions, because importing one of them loads this module.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, MutableSet
from types import SimpleNamespace
from typing import Any

REPLACEMENTS = {
    "caller_expired": "Fault.is_active",
    "caller_hold": "pytest_k8sha.faults.calls.agent.calls.hold",
}

POLL = 0.02


class Connection:
    """One proxied connection."""

    def __init__(self, caller: Any, destination: tuple[str, int], client: Any) -> None:
        self._arguments = (caller, destination, client)

    async def run(self, connect: Any) -> None:
        from pytest_k8sha.faults.calls.agent.connection import relay_connection

        await relay_connection(*self._arguments, connect)


class _ExpiredFaults(MutableSet[str]):
    """The names of a caller's faults that are not active. A change of the set changes the faults."""

    def __init__(self, caller: Any) -> None:
        self._caller = caller

    @classmethod
    def _from_iterable(cls, names: Any) -> Any:
        return set(names)

    def _names(self) -> set[str]:
        return {fault.name for fault in self._caller.faults if not fault.is_active}

    def __contains__(self, name: object) -> bool:
        return name in self._names()

    def __iter__(self) -> Iterator[str]:
        return iter(self._names())

    def __len__(self) -> int:
        return len(self._names())

    def add(self, value: str) -> None:
        _set_expired(self._caller, self._names() | {value})

    def discard(self, value: str) -> None:
        _set_expired(self._caller, self._names() - {value})


def _set_expired(caller: Any, names: Collection[str]) -> None:
    for fault in caller.faults:
        fault.is_active = fault.name not in names


caller_expired = property(_ExpiredFaults, _set_expired)


def caller_init(
    init: Any, self: Any, faults: Any = None, calls: Any = None, expired: Any = None
) -> None:
    init(self, [] if faults is None else faults, [] if calls is None else calls)
    if expired is not None:
        _set_expired(self, expired)


async def caller_hold(self: Any, destination: Any, waiting: Any, arrived: float) -> None:
    from pytest_k8sha.faults.calls.agent.calls import hold

    await hold(lambda: self.fault_on(destination), waiting.values(), arrived)


def frames(current: Any, reader: Any, start: bytes) -> Any:
    """Gives the current function the members of a `Peer` that it reads."""
    buffer = bytearray(start)

    async def receive() -> bool:
        data = await reader.read(65536)
        buffer.extend(data)
        return bool(data)

    async def read(limit: int) -> bytes:
        data = bytes(buffer[:limit])
        del buffer[:limit]
        return data

    return current(SimpleNamespace(buffer=buffer, receive=receive, read=read))


def window_update(current: Any, dropped: Any) -> Any:
    return current(0, dropped.length)


def cancel(stream: int) -> Any:
    """Returns the frame that cancels a stream."""
    from pytest_k8sha.faults.calls.agent import http2

    return http2.Frame(http2.reset(stream, http2.CANCEL))


def error(stream: int, status: int, grpc_status: int) -> Any:
    """Returns a response that is an error to both HTTP and gRPC clients."""
    from pytest_k8sha.faults.calls.agent import http2

    fields = {
        ":status": str(status),
        "content-type": "application/grpc",
        "grpc-status": str(grpc_status),
    }

    # These literals leave the client's compression table as it is (RFC 7541, 6.2.2). `headers.encode` empties it.
    block = "".join(f"\0{len(name):c}{name}{len(value):c}{value}" for name, value in fields.items())
    return http2.header_frame(http2.HEADERS, http2.END_STREAM, stream, block.encode())
