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

ACTIONS = ("refuse", "hang", "delay", "status", "drop-response")
_ACTION = "|".join(ACTIONS)
_LINE = re.compile(
    rf"(?P<caller>{NAME}) ?-> ?(?P<target>{TARGET})"
    r"(?: (?P<operation>\S+(?: /\S*)?))??"
    r"(?: (?P<onwards>from )?call (?P<nth>[0-9]{1,9}))??"
    rf" (?P<action>{_ACTION})(?: (?P<value>\S+))?"
)
_SYNTAX = (
    "write `CALLER -> TARGET [OPERATION] [call N | from call N] ACTION`, where ACTION is "
    "`refuse`, `hang`, `delay 2s`, `status 503`, `drop-response` or `drop-response hang`"
)

_PATH = r"(?:/(?:\*|[^\s/*{}]*))+"
_GRPC_SERVICE = r"[A-Za-z_][\w.]*"
_METHOD = r"[A-Za-z_]\w*"
_OPERATION = re.compile(
    rf"(?:[A-Z]+ )?{_PATH}|{_GRPC_SERVICE}/(?:{_METHOD}|\*)|{_METHOD}", re.ASCII
)
_OPERATION_FORMS = (
    "POST /orders/*/ship",
    "/ship",
    "POST",
    "package.Service/Method",
    "Service/Method",
    "Method",
)
_KEYWORDS = {*ACTIONS, "call", "from"}


class Dependency(NamedTuple):
    """The calls from a workload to a Service or an outside address."""

    caller: str
    target: str

    def __str__(self) -> str:
        return f"{self.caller} -> {self.target}"


@dataclass(frozen=True)
class CallFault:
    """A fault on the calls of one dependency, written as ``cart -> redis delay 2s``.

    Raises `UsageError` if its fields do not fit together.
    """

    dependency: Dependency
    action: str
    value: str = ""
    """The duration of a delay, the status, or ``hang`` for a dropped response without a reset."""
    operation: str = ""
    """Limits the fault to an HTTP method, a path, both, or a gRPC method."""
    nth: int = 0
    """Limits the fault to this matching call of each pod, counted from 1."""
    onwards: bool = False
    """Whether the calls after the ``nth`` are affected too."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "operation", _normalize_operation(self.operation))
        self._validate_value()

        if self.nth < 0 or (self.onwards and not self.nth):
            raise UsageError("calls are counted from 1", value=self.nth)

    def _validate_value(self) -> None:
        if self.action == "drop-response" and self.value not in {"", "hang"}:
            raise UsageError(
                "unknown value for `drop-response`",
                value=str(self),
                allowed=["drop-response", "drop-response hang"],
            )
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
            raise UsageError(f"`{self.action}` takes no value", value=str(self), remedy=_SYNTAX)

    @classmethod
    def parse(cls, line: str) -> CallFault:
        """Returns the fault that a line describes. Raises `UsageError` if it is not valid."""
        words = str(line).split()
        match = _LINE.fullmatch(" ".join(words))
        if not match:
            raise UsageError("this is not a fault on a call", value=line, remedy=_SYNTAX)

        nth = int(match["nth"] or 0)
        if match["nth"] and not nth:
            raise UsageError("calls are counted from 1", value=line)

        return cls(
            Dependency(match["caller"], match["target"]),
            match["action"],
            match["value"] or "",
            match["operation"] or "",
            nth,
            onwards=bool(match["onwards"]),
        )

    def __str__(self) -> str:
        parts = [str(self.dependency), self.operation]
        if self.onwards:
            parts.append("from")
        if self.nth:
            parts.append(f"call {self.nth}")
        parts += [self.action, self.value]
        return " ".join(filter(None, parts))

    @property
    def is_selective(self) -> bool:
        """Whether it names an operation or the number of a call."""
        return bool(self.operation or self.nth)

    @property
    def hangs(self) -> bool:
        """Whether the client hears nothing until it gives up."""
        return "hang" in {self.action, self.value}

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


def _normalize_operation(text: str) -> str:
    """Returns an operation without its query string, and with ``*`` for each ``{name}``."""
    if not text:
        return ""

    without_query = text.partition("?")[0]
    operation = re.sub(r"\{[\w-]*\}", "*", without_query)
    if operation in _KEYWORDS or not _OPERATION.fullmatch(operation):
        raise UsageError(
            "this is not an HTTP method, a path or a gRPC method",
            value=without_query,
            allowed=_OPERATION_FORMS,
            remedy="write an HTTP method in capitals, and `*` only for a whole path segment",
        )
    return operation


@dataclass(frozen=True)
class Call:
    """A call that the proxy saw; see `experiments.calls.agent.calls.Call`. ``fault`` is the line of the fault
    that affected it."""

    dependency: Dependency
    protocol: str
    start: float
    end: float
    outcome: str
    fault: str = ""
    connection: int = 0
    pod: str = ""
    operation: str = ""
    """Such as ``GET /orders/*`` or ``shop.Cart/Add``. Empty for plain TCP and TLS."""
    status: int = 0
    """The HTTP status, or its equivalent for gRPC, also of a dropped response. 0 if there is none."""

    @property
    def waited(self) -> float:
        return self.end - self.start
