"""The statuses of HTTP and gRPC: which ones a fault sends, and which ones are errors."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.faults.calls.agent.calls import Fault
    from pytest_k8sha.faults.calls.agent.headers import Header

_GRPC_CONTENT_TYPE = re.compile(r"(?i)application/grpc($|[+;])")
_GRPC_TO_HTTP = {
    "0": 200,  # OK
    "1": 499,  # CANCELLED
    "2": 500,  # UNKNOWN
    "3": 400,  # INVALID_ARGUMENT
    "4": 504,  # DEADLINE_EXCEEDED
    "5": 404,  # NOT_FOUND
    "6": 409,  # ALREADY_EXISTS
    "7": 403,  # PERMISSION_DENIED
    "8": 429,  # RESOURCE_EXHAUSTED
    "9": 400,  # FAILED_PRECONDITION
    "10": 409,  # ABORTED
    "11": 400,  # OUT_OF_RANGE
    "12": 501,  # UNIMPLEMENTED
    "13": 500,  # INTERNAL
    "14": 503,  # UNAVAILABLE
    "15": 500,  # DATA_LOSS
    "16": 401,  # UNAUTHENTICATED
}
"""The HTTP status for each value of ``grpc-status``, as in google/rpc/code.proto of googleapis."""


def is_grpc(content_type: str) -> bool:
    """gRPC-Web does not count, because it sends its status in the body."""
    return bool(_GRPC_CONTENT_TYPE.match(content_type))


def http_outcome(status: int) -> str:
    """Only a server error is an error. With 404, for example, the server has answered the question."""
    return "error" if status >= 500 else "answered"


def grpc_outcome(grpc_status: str) -> str:
    """Returns the outcome of the equivalent HTTP status. A missing or unknown status is an error."""
    return http_outcome(_GRPC_TO_HTTP.get(grpc_status, 500))


def http_status(fault: Fault) -> int:
    """Returns the status that a fault gives to a client that does not use gRPC."""
    if fault.status == 200:  # the fault names a gRPC status
        return _GRPC_TO_HTTP[str(fault.grpc_status)]
    return fault.status


def response_headers(fault: Fault, *, grpc: bool) -> list[Header]:
    """Returns the whole HTTP/2 response of a fault."""
    if not grpc:
        return [(b":status", b"%d" % http_status(fault)), (b"content-length", b"0")]

    return [
        (b":status", b"%d" % fault.status),
        (b"content-type", b"application/grpc"),
        (b"grpc-status", b"%d" % fault.grpc_status),
    ]
