"""The faults that apply to a pod, and the calls that it has made."""

from __future__ import annotations

import asyncio
import itertools
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.experiments.calls.agent.operations import Request

_POLL = 0.02
_NUMBERS = itertools.count(1)


def number() -> int:
    """Returns a new id for a call or a connection."""
    return next(_NUMBERS)


@dataclass(eq=False)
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
    operation: str = ""
    nth: int = 0
    onwards: bool = False
    hangs: bool = False
    """Whether the client hears nothing: for ``hang`` and ``drop-response hang``."""
    injection: int = 0
    """Differs each time that the same fault is injected."""
    count: int = 0
    """The number of matching calls so far."""
    is_active: bool = True
    """False once the fault was removed, or its hang has reached the limit."""

    def __post_init__(self) -> None:
        if self.action == "hang":
            self.hangs = True

    @property
    def is_per_call(self) -> bool:
        """Whether the proxy must see each call. The other faults apply to all data of a connection."""
        return bool(self.operation or self.nth) or self.action in {"status", "drop-response"}

    def count_call(self) -> bool:
        """Counts a matching call, and returns whether the fault applies to it."""
        self.count += 1
        if self.nth and not self.onwards:
            return self.count == self.nth
        return self.count >= self.nth

    def matches(self, destination: tuple[str, int]) -> bool:
        to_ip, to_port = destination
        return any(ip == to_ip and port in {0, to_port} for ip, port in self.addresses)


@dataclass
class Call:
    """A request, or for plain TCP the data that a client sends before the next reply. Its content is not kept.

    ``outcome`` is empty while the client waits, and then answered, error, refused, reset, dropped
    (a fault discarded the response), cancelled (the client gave up), or limit (it was still waiting
    at the limit of a hang). An error is an injected status, a status of 500 or above or its
    equivalent in gRPC, or a stream or connection that the server broke off.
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
    operation: str = ""
    status: int = 0

    def finish(self, outcome: str) -> None:
        if not self.outcome:
            self.outcome = outcome
            self.end = time.time()


@dataclass
class Caller:
    """The faults and the calls of one pod."""

    faults: list[Fault] = field(default_factory=list)
    calls: list[Call] = field(default_factory=list)

    def set_faults(self, faults: list[Fault]) -> None:
        """Replaces the faults. One that goes on keeps its count, and the calls that it holds."""
        previous = {(fault.name, fault.injection): fault for fault in self.faults}
        current = []
        for wanted in faults:
            fault = previous.pop((wanted.name, wanted.injection), wanted)
            fault.addresses = wanted.addresses
            fault.limit = wanted.limit
            current.append(fault)

        self.faults = current
        for removed in previous.values():
            removed.is_active = False

    def fault_on(self, destination: tuple[str, int]) -> Fault | None:
        """Returns the fault that applies to all data for a destination."""
        for fault in self._active_on(destination):
            if not fault.is_per_call:
                return fault
        return None

    def call_faults_on(self, destination: tuple[str, int]) -> list[Fault]:
        """Returns the faults that apply to single calls to a destination."""
        return [fault for fault in self._active_on(destination) if fault.is_per_call]

    def _active_on(self, destination: tuple[str, int]) -> list[Fault]:
        return [fault for fault in self.faults if fault.is_active and fault.matches(destination)]

    def select(self, destination: tuple[str, int], request: Request) -> Fault | None:
        """Counts a new request for each fault that it matches, and returns the one that it gets."""
        applying = []
        for fault in self.call_faults_on(destination):
            if request.matches(fault.operation) and fault.count_call():
                applying.append(fault)
        return most_specific(applying)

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


def most_specific(faults: list[Fault]) -> Fault | None:
    """Returns which of several faults a call gets. A wider one has other calls to affect."""

    def specificity(fault: Fault) -> tuple[bool, int, bool]:
        is_single_call = bool(fault.nth) and not fault.onwards
        return is_single_call, fault.nth, bool(fault.operation)

    return max(faults, key=specificity, default=None)


async def hold(
    current_fault: Callable[[], Fault | None], waiting: Iterable[Call], arrived: float = 0.0
) -> None:
    """Waits until data that arrived at this time may pass, and marks the ``waiting`` calls with the fault."""
    while (fault := current_fault()) and fault.is_active:
        is_delayed = fault.action == "delay" and arrived
        if not fault.hangs and not is_delayed:
            return

        for call in waiting:
            call.fault = fault.name
            if fault.limit and not call.outcome and time.time() > call.start + fault.limit:
                call.finish("limit")
                fault.is_active = False

        if is_delayed and time.time() >= arrived + fault.seconds:
            return
        await asyncio.sleep(_POLL)


async def until(condition: Callable[[], bool]) -> None:
    """Waits for something that another task of the same connection does. It ends with the connection."""
    while not condition():
        await asyncio.sleep(_POLL)
