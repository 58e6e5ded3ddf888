"""The statuses of HTTP and gRPC: which ones a fault sends, and which ones are errors."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.calls.agent import http2

if TYPE_CHECKING:
    from pytest_k8sha.experiments.calls.agent.calls import Fault
    from pytest_k8sha.experiments.calls.agent.headers import DecodedFrame, Header

GRPC_UNAVAILABLE = [
    (b":status", b"200"),
    (b"content-type", b"application/grpc"),
    (b"grpc-status", b"14"),
    (b"grpc-message", b"fault injected by k8sha"),
]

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


def of_response(response: DecodedFrame, *, grpc: bool) -> int:
    """Returns the final HTTP status that a frame of a server gives, or its equivalent for gRPC; else 0."""
    if not grpc:
        status = response.header(":status")
        return int(status) if re.fullmatch(r"[2-9][0-9][0-9]", status) else 0

    if response.frame.ends_stream:
        # A missing or unknown status is an error.
        return _GRPC_TO_HTTP.get(response.header("grpc-status"), 500)

    # A subscription has no status until it ends, so its first message counts as the answer.
    return 200 if response.frame.type == http2.DATA else 0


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
