"""A fault on the calls from one workload to one target, and its one-line form."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import NamedTuple

from pytest_k8sha.core import durations
from pytest_k8sha.core.errors import UsageError

GRPC_STATUSES = (
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
)
"""In the order of their codes, from 1."""
_HTTP_TO_GRPC = {400: 13, 401: 16, 403: 7, 404: 12, 429: 14, 502: 14, 503: 14, 504: 14}
"""How gRPC clients read an HTTP status. Any other is UNKNOWN."""

NAME = r"(?:[a-z]+/)?[a-z0-9][a-z0-9.-]*"
TARGET = rf"(?:{NAME}|\[[0-9a-f:]+\])(?::[1-9][0-9]{{0,4}})?"
_LINE = re.compile(rf"\s*({NAME})\s*->\s*({TARGET})\s+(refuse|hang|delay|status)(?:\s+(\S+))?\s*")
_FORMS = tuple(
    f"CALLER -> TARGET {action}" for action in ("refuse", "hang", "delay 2s", "status 503")
)


class Dependency(NamedTuple):
    """The calls from a workload to a Service or an outside address."""

    caller: str
    target: str

    def __str__(self) -> str:
        return f"{self.caller} -> {self.target}"


@dataclass(frozen=True)
class CallFault:
    """A fault on the calls of one dependency, written as ``cart -> redis delay 2s``.

    ``value`` is the duration of a delay, or the status. Raises `UsageError` if it does not fit the action.
    """

    dependency: Dependency
    action: str
    value: str = ""

    def __post_init__(self) -> None:
        if self.action == "delay" and not self.seconds:
            raise UsageError("a delay needs a duration, such as 2s or 500ms", value=str(self))
        if (
            self.action == "status"
            and self.value not in GRPC_STATUSES
            and not re.fullmatch(r"[45]\d\d", self.value)
        ):
            raise UsageError(
                "unknown error status", value=str(self), allowed=["400 to 599", *GRPC_STATUSES]
            )
        if self.action in {"refuse", "hang"} and self.value:
            raise UsageError(f"`{self.action}` takes no value", value=str(self), allowed=_FORMS)

    @classmethod
    def parse(cls, line: str) -> CallFault:
        match = _LINE.fullmatch(str(line))
        if not match:
            raise UsageError("this is not a fault on a call", value=line, allowed=_FORMS)
        return cls(Dependency(match[1], match[2]), match[3], match[4] or "")

    def __str__(self) -> str:
        return f"{self.dependency} {self.action} {self.value}".rstrip()

    @property
    def seconds(self) -> float:
        return durations.seconds(self.value) or 0.0

    @property
    def statuses(self) -> tuple[int, int]:
        """The HTTP status and the gRPC status of the response."""
        if self.value in GRPC_STATUSES:
            return 200, GRPC_STATUSES.index(self.value) + 1
        status = int(self.value) if self.action == "status" else 0
        return status, _HTTP_TO_GRPC.get(status, 2)


@dataclass(frozen=True)
class Call:
    """A call that the proxy saw; see `pytest_k8sha.faults.calls.agent.calls.Call`. ``fault`` is the line of the fault
    that affected it."""

    dependency: Dependency
    protocol: str
    start: float
    end: float
    outcome: str
    fault: str = ""
    connection: int = 0
    pod: str = ""

    @property
    def waited(self) -> float:
        return self.end - self.start
