"""The gRPC calls of a probe. A gRPC library would reconnect and retry, which hides failures."""

from __future__ import annotations

import struct
import zlib
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from pytest_k8sha.experiments.calls.fault import GRPC_STATUSES
from pytest_k8sha.experiments.probes.clients import http2_request
from pytest_k8sha.experiments.probes.clients.protocols import LONGEST, Address, Result, tls_context
from pytest_k8sha.experiments.probes.sample import RequestOutcome
from pytest_k8sha.experiments.probes.target import HEALTH_CHECK

_PREFIX = struct.Struct("!?I")
"""Precedes each message: whether it is compressed, and its length."""
_GZIP_OR_DEFLATE = zlib.MAX_WBITS + 32
_STATUS_NAMES = {b"%d" % code: name for code, name in enumerate(["OK", *GRPC_STATUSES])}
_HEALTH_STATES = {
    b"\x08\x01": "SERVING",
    b"\x08\x02": "NOT_SERVING",
    b"\x08\x03": "SERVICE_UNKNOWN",
}
"""By the start of a serialized ``HealthCheckResponse``: the tag of its only field, and the value."""


class GrpcClient:
    """Calls one method, with a new connection for each call. ``order`` is as for the clients of `protocols`."""

    def __init__(self, order: Mapping[str, Any]) -> None:
        self._address = Address.of(order)
        self._expect: str = order["expect"]
        self._is_health_check = order["path"] == HEALTH_CHECK
        self._request = _serialize(order)

        self._tls = None
        if order["kind"] == "grpcs":
            self._tls = tls_context(order)
            self._tls.set_alpn_protocols(["h2"])

    async def send(self, nonce: str) -> Result:  # noqa: ARG002 - a serialized request has no place for it
        response = await http2_request.send(self._address, self._request, self._tls)

        code = response.headers.get(b"grpc-status")
        if code is None:
            http_status = response.headers.get(b":status", b"")[:3].decode("ascii", "replace")
            return Result(RequestOutcome.ERROR, detail=f"HTTP {http_status} without a gRPC status")

        status = _STATUS_NAMES.get(code, "UNKNOWN")
        result = self._judge(status, bytes(response.body))
        return replace(result, raw={"grpc_status": status})

    def _judge(self, status: str, body: bytes) -> Result:
        # The server's error message is left out, because it may quote a secret.
        if status != "OK":
            return Result(RequestOutcome.ERROR, detail=f"gRPC status {status}")

        message = _message_of(body)
        if self._is_health_check:
            state = _HEALTH_STATES.get(message[:2], "UNKNOWN")
            if state != "SERVING":
                return Result(RequestOutcome.ERROR, detail=f"gRPC health {state}")

        if self._expect.encode() not in message:
            return Result(
                RequestOutcome.WRONG, detail=f"the response does not contain {self._expect[:60]!r}"
            )
        return Result(RequestOutcome.OK)


def status_of(result: Result) -> str:
    """Returns the name of a call's status, such as ``UNIMPLEMENTED``. Empty if no gRPC server answered."""
    return str(result.raw["grpc_status"]) if result.raw else ""


def _message_of(body: bytes) -> bytes:
    """Returns the serialized response. grpcio can compress it although the client does not ask for that."""
    message = body[_PREFIX.size :]
    is_compressed = body.startswith(b"\x01")
    if is_compressed:
        return zlib.decompressobj(_GZIP_OR_DEFLATE).decompress(message, LONGEST)
    return message


def _serialize(order: Mapping[str, Any]) -> bytes:
    # HTTP/2 requires names in lower case, and has :authority in place of Host.
    metadata = {name.lower(): str(value) for name, value in order["headers"].items()}
    authority = metadata.pop("host", order["host_header"])
    headers = {
        ":method": "POST",
        ":scheme": "https" if order["kind"] == "grpcs" else "http",
        ":path": order["path"],
        ":authority": authority,
        "content-type": "application/grpc",
        "te": "trailers",
        "grpc-accept-encoding": "identity",
        "user-agent": "pytest-k8sha probe",
        **metadata,
    }
    encoded_headers = [(name.encode(), value.encode()) for name, value in headers.items()]

    message = bytes.fromhex(order["request"])
    return http2_request.serialize(encoded_headers, _PREFIX.pack(0, len(message)) + message)
