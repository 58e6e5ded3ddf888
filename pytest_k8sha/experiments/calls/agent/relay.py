"""What the relays of all protocols share: their tasks, their calls, and faults on a whole connection.

Three tasks run for a connection. `_read_client` notes each call and queues the client's data,
`_write_server` works through the queue as the faults allow, and `_read_server` notes how the calls
end and forwards the responses. The client is read apart from the forwarding so that the proxy sees
it give up while its data is held.
"""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.calls.agent.calls import Call, Caller, Fault, hold, number

if TYPE_CHECKING:
    from pytest_k8sha.experiments.calls.agent.peer import Peer

RESPONSE_TIMEOUT = 5.0
"""Seconds from its start within which a dropped response must end. A subscription never does."""


class Relay(ABC):
    """Relays one connection between a client in the pod and its server, and applies the pod's faults."""

    _protocol: str

    def __init__(
        self, caller: Caller, destination: tuple[str, int], client: Peer, server: Peer
    ) -> None:
        self._caller = caller
        self._destination = destination
        self._client = client
        self._server = server
        self._id = number()
        self._host = ""
        self._waiting: dict[int, Call] = {}
        """The calls without an answer, by their id."""
        self._outgoing: asyncio.Queue[Callable[[], Awaitable[None]] | None] = asyncio.Queue()
        """The steps that forward the client's data. None is the end of that data."""
        self._has_calls = False
        self._abandoned = False
        """Whether the client has left during a hang."""

    async def run(self) -> None:
        jobs = (self._read_client(), self._write_server(), self._read_server())
        tasks = [asyncio.create_task(job) for job in jobs]
        try:
            await asyncio.gather(*tasks)
            self._finish_all("error" if self._has_calls else "answered")
        except (OSError, EOFError):
            self._finish_all("error" if self._server.has_connected else "refused")
            self._client.reset()
            self._server.reset()
        finally:
            for task in tasks:
                task.cancel()

    @abstractmethod
    async def _read_requests(self) -> None:
        """Begins the calls and queues their data, until the client closes."""

    @abstractmethod
    async def _read_responses(self) -> None:
        """Finishes the calls and forwards their responses, until the server closes."""

    async def _read_client(self) -> None:
        try:
            await self._read_requests()
        finally:
            self._abandoned = self._is_hanging()
            if self._waiting:
                self._finish_all("cancelled")

        self._outgoing.put_nowait(None)

    async def _write_server(self) -> None:
        while step := await self._outgoing.get():
            await step()

        if self._abandoned:
            raise EOFError
        await self._server.shut_down()

    async def _read_server(self) -> None:
        await self._read_responses()

        await hold(self._connection_fault, self._waiting.values())
        if self._waiting:
            self._finish_all("error")
        await self._client.shut_down()

    def _connection_fault(self) -> Fault | None:
        """Returns the fault that applies to all data of this connection."""
        return self._caller.fault_on(self._destination)

    def _is_hanging(self) -> bool:
        fault = self._connection_fault()
        return fault is not None and fault.action == "hang"

    async def _apply_connection_fault(self, arrived: float = 0.0) -> None:
        """Holds data back, or resets the connection. Only data with a time of arrival is delayed."""
        fault = self._connection_fault()
        is_blocked = fault is not None and fault.action != "delay"

        # Data may belong to no waiting call, as a message of a subscription does.
        streamed = None
        if is_blocked and not self._waiting and not self._abandoned:
            streamed = self._begin()
            streamed.protocol = "stream"

        await hold(self._connection_fault, self._waiting.values(), arrived)

        fault = self._connection_fault()
        if fault and fault.action == "refuse":
            for call in self._waiting.values():
                call.fault = fault.name
                call.finish("reset")
            raise ConnectionResetError

        # The server must not act on a request long after its client has left.
        if self._abandoned:
            raise EOFError
        if streamed:
            self._finish(streamed, "answered")

    def _begin(self, operation: str = "") -> Call:
        self._has_calls = True
        call = Call(self._destination, self._protocol, self._host, self._id, operation=operation)
        self._waiting[call.id] = self._caller.add(call)
        return call

    def _finish(self, call: Call, outcome: str) -> None:
        self._waiting.pop(call.id, None)
        call.finish(outcome)

    def _finish_all(self, outcome: str) -> None:
        if not self._has_calls:  # a client may only connect
            self._begin()
        for call in list(self._waiting.values()):
            self._finish(call, outcome)
