"""The faults that apply to a pod, and the calls that it has made."""

from __future__ import annotations

import asyncio
import itertools
import time
from dataclasses import dataclass, field

POLL = 0.02
_NUMBERS = itertools.count(1)


def number() -> int:
    """Returns a new id for a call or a connection."""
    return next(_NUMBERS)


@dataclass
class Fault:
    """A fault as the agent applies it.

    ``addresses`` are pairs of an IP address and a port; 0 is every port. A hang ends once a call has waited for
    ``limit`` seconds. ``status`` is 200 if the fault names a gRPC status.
    """

    name: str
    action: str
    addresses: list[tuple[str, int]]
    seconds: float = 0.0
    status: int = 0
    grpc_status: int = 0
    limit: float = 0.0

    def matches(self, destination: tuple[str, int]) -> bool:
        to_ip, to_port = destination
        return any(ip == to_ip and port in {0, to_port} for ip, port in self.addresses)


@dataclass
class Call:
    """A request, or for plain TCP the data that a client sends before the next reply. Its content is not kept.

    ``outcome`` is empty while the client waits, and then answered, error, refused, reset, cancelled (the client gave
    up), or limit (it was still waiting at the limit of a hang). An error is an injected status, a status of 500 or
    above or its equivalent in gRPC, or a stream or connection that the server broke off.
    """

    destination: tuple[str, int]
    protocol: str = "tcp"
    host: str = ""
    connection: int = field(default_factory=number)
    id: int = field(default_factory=number)
    start: float = field(default_factory=time.time)
    end: float = 0.0
    outcome: str = ""
    fault: str = ""

    def finish(self, outcome: str) -> None:
        if not self.outcome:
            self.outcome = outcome
            self.end = time.time()


@dataclass
class Caller:
    """The faults and the calls of one pod. ``expired`` names the hangs that have reached their limit."""

    faults: list[Fault] = field(default_factory=list)
    calls: list[Call] = field(default_factory=list)
    expired: set[str] = field(default_factory=set)

    def fault_on(self, destination: tuple[str, int]) -> Fault | None:
        return next(
            (f for f in self.faults if f.name not in self.expired and f.matches(destination)), None
        )

    def add(self, call: Call, outcome: str = "") -> Call:
        self.calls.append(call)
        if outcome:
            call.finish(outcome)
        return call

    def correct(self, call: Call, outcome: str) -> None:
        """Changes the outcome of a call, and reports the call again if it was already reported."""
        call.outcome = outcome
        if call not in self.calls:
            self.calls.append(call)

    async def hold(
        self, destination: tuple[str, int], waiting: dict[int, Call], arrived: float
    ) -> None:
        """Waits until data that arrived at this time may pass, and marks the ``waiting`` calls with the fault."""
        while (fault := self.fault_on(destination)) and (
            fault.action == "hang"
            or (fault.action == "delay" and time.time() < arrived + fault.seconds)
        ):
            for call in waiting.values():
                call.fault = fault.name
                if fault.limit and not call.outcome and time.time() > call.start + fault.limit:
                    call.finish("limit")
                    self.expired.add(fault.name)
            await asyncio.sleep(POLL)
