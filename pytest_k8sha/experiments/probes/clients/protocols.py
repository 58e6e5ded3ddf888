"""Single HTTP, TCP and DNS requests of a probe, without a client library that could hide a failure.

Each request has its own connection and is tried once. Nothing here counts, waits for another request, or retries.

`HttpClient`, `TcpClient` and `DnsClient` are the clients for HTTP, TCP and DNS. Each is built from an ``order``, the
plain data of `experiments.probes.target.Target.describe`. Its method ``send`` sends one request and returns a
`Result`; the caller applies the timeout, and passes any exception to `failure`.
"""

from __future__ import annotations

import asyncio
import errno
import json
import secrets
import socket
import ssl
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from pytest_k8sha.clusters.kube.streaming.http_response import ResponseReader
from pytest_k8sha.core.network import trust_store
from pytest_k8sha.experiments.probes.sample import RequestOutcome

OWN_TROUBLE = frozenset(
    {errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM, errno.EADDRNOTAVAIL, errno.EADDRINUSE}
)
"""Local errors: no file descriptor, memory or free port. They say nothing about the target."""

SOURCE_PORTS = range(32768, 61000)

KEPT = 8192
"""Characters of a body that are kept for a parser."""

LONGEST = 1_000_000
"""The most bytes of a response that are read; a longer one is truncated."""

NONCE = "{nonce}"


@dataclass
class Result:
    """The outcome of one request. ``instance`` is the server that responded, and ``detail`` describes a failure."""

    outcome: RequestOutcome
    instance: str = ""
    detail: str = ""
    raw: dict[str, Any] | None = None
    """The raw response, if a parser needs it."""


def failure(error: BaseException) -> Result:
    """Classifies a connection error."""
    if isinstance(error, TimeoutError):
        return Result(RequestOutcome.TIMEOUT)
    if isinstance(error, ConnectionRefusedError):
        return Result(RequestOutcome.REFUSED)
    if isinstance(error, (ConnectionResetError, BrokenPipeError, ConnectionAbortedError)):
        return Result(RequestOutcome.RESET, detail=str(error))
    if isinstance(error, ssl.SSLError):
        return Result(RequestOutcome.ERROR, detail=f"TLS: {error.reason or error}")
    if isinstance(error, OSError):
        if error.errno in OWN_TROUBLE:
            return Result(RequestOutcome.MISSED, detail=f"this machine: {error.strerror or error}")
        return Result(RequestOutcome.ERROR, detail=error.strerror or str(error))

    return Result(RequestOutcome.ERROR, detail=f"{type(error).__name__}: {error}")


class Conversation(asyncio.Protocol):
    """Sends bytes once connected, and collects the response until ``is_complete`` accepts it or the peer closes."""

    def __init__(self, request: bytes, is_complete: Callable[[bytearray], bool]) -> None:
        self.data = bytearray()
        self.ended: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        """True if the response was complete; false if the peer closed before that was clear."""
        self._request = request
        self._is_complete = is_complete
        self._transport: asyncio.Transport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)  # noqa: S101 - create_connection makes no other
        self._transport = transport
        if self._request:
            transport.write(self._request)
        if self._is_complete(self.data):
            self._end(complete=True)

    def data_received(self, data: bytes) -> None:
        self.data += data
        if self._is_complete(self.data) or len(self.data) > LONGEST:
            self._end(complete=True)

    def eof_received(self) -> None:
        self._end(complete=False)

    def connection_lost(self, exc: Exception | None) -> None:
        if exc is None:
            self._end(complete=False)
        elif not self.ended.done():
            self.ended.set_exception(exc)

    def _end(self, *, complete: bool) -> None:
        if not self.ended.done():
            self.ended.set_result(complete)

    def close(self) -> None:
        if self._transport is not None:
            self._transport.abort()
        if self.ended.done() and not self.ended.cancelled():
            self.ended.exception()  # retrieved, so that asyncio does not log it


@dataclass
class Address:
    """A target's address. The name is resolved once, so that a slow resolver is not mistaken for a slow service; with
    ``fresh``, for each request, as a new user would."""

    host: str
    port: int
    kind: int = socket.SOCK_STREAM
    fresh: bool = False
    found: list[str] = field(default_factory=list)
    source_index: int | None = None
    """If set, connections rotate through `SOURCE_PORTS`. The kernel may reuse a port within seconds, and a node's
    conntrack entry would then route the new connection to the old connection's dead pod."""

    @classmethod
    def of(cls, order: Mapping[str, Any]) -> Address:
        """Returns the address of an HTTP or gRPC target."""
        address = cls(
            order["host"],
            order["port"],
            fresh=order.get("fresh", False),
            found=list(order.get("addresses") or ()),
        )
        if order.get("rotate_ports"):
            address.source_index = secrets.randbelow(len(SOURCE_PORTS))
        return address

    def source(self, host: str) -> tuple[str, int] | None:
        """Returns the source address for the next connection; None lets the kernel choose."""
        if self.source_index is None or ":" in host:
            return None

        for _ in range(100):
            self.source_index += 1
            local = "0.0.0.0", SOURCE_PORTS[self.source_index % len(SOURCE_PORTS)]  # noqa: S104 - nothing listens
            # A port that cannot be bound is in use: try the next.
            with suppress(OSError), socket.socket() as candidate:
                candidate.bind(local)
                return local
        return None

    async def hosts(self) -> list[str]:
        """Returns the addresses in the resolver's order. Raises OSError if the name does not resolve."""
        if self.fresh or not self.found:
            answers = await asyncio.get_running_loop().getaddrinfo(
                self.host, self.port, type=self.kind
            )
            self.found = list(dict.fromkeys(str(sockaddr[0]) for *_, sockaddr in answers))
        return self.found


async def talk(
    address: Address,
    request: bytes,
    is_complete: Callable[[bytearray], bool],
    tls: ssl.SSLContext | None = None,
) -> tuple[bool, bytearray]:
    """Sends a request on a new connection. Returns whether the response was complete, and the response."""
    _, conversation = await connect(address, lambda: Conversation(request, is_complete), tls)
    try:
        return await conversation.ended, conversation.data
    finally:
        conversation.close()


async def connect[P: asyncio.Protocol](
    address: Address, new_protocol: Callable[[], P], tls: ssl.SSLContext | None
) -> tuple[asyncio.Transport, P]:
    """Connects to the first IP address of a target that accepts the connection."""
    loop = asyncio.get_running_loop()
    name = address.host if tls else None
    error: OSError | None = None
    for host in await address.hosts():
        try:
            return await loop.create_connection(
                new_protocol,
                host,
                address.port,
                ssl=tls,
                server_hostname=name,
                local_addr=address.source(host),
            )
        except OSError as caught:
            error = caught  # like a browser, try the next address

    raise error or OSError(f"{address.host} has no address")


class HttpClient:
    """The HTTP/1.1 client, with a new connection for each request. If ``order`` has ``addresses``, the host name is
    not resolved."""

    CONNECTION = "close"

    def __init__(self, order: Mapping[str, Any]) -> None:
        self._order = order
        self._address = Address.of(order)
        self._tls = tls_context(order) if order["kind"] == "https" else None
        head = {
            "Host": order["host_header"],
            "User-Agent": "pytest-k8sha probe",
            "Accept": "*/*",
            **order["headers"],
            "Connection": self.CONNECTION,
        }
        lines = [
            f"{order['method']} {order['path']} HTTP/1.1",
            *(f"{k}: {v}" for k, v in head.items()),
        ]
        self._request = "\r\n".join([*lines, "", ""])
        self._must_echo_nonce = NONCE in self._request
        self._good_statuses = frozenset(order["status"])

    async def send(self, nonce: str) -> Result:
        response = ResponseReader(self._order["method"])
        read_bytes = 0

        def has_ended(received: bytearray) -> bool:
            nonlocal read_bytes
            response.feed(bytes(received[read_bytes:]))
            read_bytes = len(received)
            return response.has_ended

        _, data = await talk(self._address, self._asked(nonce), has_ended, self._tls)
        if not data:
            return Result(RequestOutcome.RESET, detail="closed without an answer")

        response.feed_eof()
        return self._answered(nonce, response)

    def _asked(self, nonce: str) -> bytes:
        """Returns the request with this nonce."""
        return self._request.replace(NONCE, nonce).encode()

    def _answered(self, nonce: str, response: ResponseReader) -> Result:
        """Returns the result for a response that has ended."""
        if response.problem:
            return Result(RequestOutcome.WRONG, detail=response.problem)
        return self._judge(nonce, response.status, response.headers, response.body)

    def _judge(self, nonce: str, status: int, headers: dict[str, str], body: str) -> Result:
        """Checks the status, the nonce, the expected text and the instance of a response, in that order."""
        config = self._order
        if status not in self._good_statuses:
            return Result(RequestOutcome.ERROR, detail=f"HTTP {status}")
        if (
            self._must_echo_nonce
            and nonce not in body
            and not any(nonce in value for value in headers.values())
        ):
            return Result(RequestOutcome.WRONG, detail="the response does not echo the nonce")

        expect = config["expect"].replace(NONCE, nonce)
        if expect and expect not in body:
            return Result(
                RequestOutcome.WRONG,
                detail=f"the response does not contain {config['expect'][:60]!r}",
            )

        instance = ""
        if config["instance"]:
            instance = _instance_of(config["instance"], headers, body)
            if not instance:
                return Result(
                    RequestOutcome.WRONG,
                    detail=f"the response does not name its instance ({config['instance']})",
                )

        raw = (
            {"status": status, "headers": headers, "body": body[:KEPT]} if config["keep"] else None
        )
        return Result(RequestOutcome.OK, instance, raw=raw)


class TcpClient:
    """Probes a TCP port, optionally sending data and expecting a response."""

    def __init__(self, order: Mapping[str, Any]) -> None:
        self._address = Address(
            order["host"], order["port"], found=list(order.get("addresses") or ())
        )
        self._send = order["send"]
        self._expect = order["expect"]

    async def send(self, nonce: str) -> Result:
        request = self._send.replace(NONCE, nonce).encode()
        expect = self._expect.replace(NONCE, nonce) or (nonce if NONCE in self._send else "")
        expected = expect.encode()

        def is_success(received: bytearray) -> bool:
            if expected:
                return expected in received
            # With nothing expected, connecting is a success; if bytes were sent, any byte in response is.
            return bool(received) or not request

        complete, data = await talk(self._address, request, is_success)
        if complete:
            return Result(RequestOutcome.OK)
        if data:
            return Result(
                RequestOutcome.WRONG,
                detail=f"the response does not contain {(self._expect or NONCE)[:60]!r}",
            )

        return Result(RequestOutcome.RESET, detail="closed without an answer")


class DnsClient:
    """One DNS query over UDP (RFC 1035). The response must repeat the id and the question, and contain an address."""

    TYPES = {"A": 1, "AAAA": 28}  # noqa: RUF012 - a constant

    def __init__(self, order: Mapping[str, Any]) -> None:
        self._address = Address(order["host"], order["port"], socket.SOCK_DGRAM)
        # A question is the name, as labels that each start with their length, then the type and the class (1: IN).
        labels = [label.encode("idna") for label in order["question"].rstrip(".").split(".")]
        name = b"".join(bytes([len(label)]) + label for label in labels) + b"\0"
        self._type = self.TYPES[order["type"]]
        self._question = name + self._type.to_bytes(2, "big") + b"\0\1"
        self._expect = order["expect"]

    async def send(self, nonce: str) -> Result:  # noqa: ARG002 - the id of the question is the nonce of DNS
        number = secrets.token_bytes(2)
        host = (await self._address.hosts())[0]
        receiver = _Datagram(lambda data: self._is_mine(data, number))
        loop = asyncio.get_running_loop()
        transport, _ = await loop.create_datagram_endpoint(
            lambda: receiver, remote_addr=(host, self._address.port)
        )
        try:
            transport.sendto(self._asked(number))
            data = await receiver.answer
        finally:
            transport.abort()

        response_code = data[3] & 0x0F
        if response_code:
            return refusal(response_code)

        try:
            addresses = list(self._addresses(data))
        except (IndexError, ValueError) as error:
            return Result(RequestOutcome.WRONG, detail=f"the response cannot be parsed: {error}")

        if not addresses or (self._expect and self._expect not in addresses):
            return Result(
                RequestOutcome.WRONG, detail=f"addresses: {', '.join(addresses) or 'none'}"
            )

        addresses.sort()
        # The TC bit: the response was truncated.
        raw = {"addresses": addresses, "cut": bool(data[2] & 2)}
        return Result(RequestOutcome.OK, ",".join(addresses[:8]), raw=raw)

    def _asked(self, number: bytes) -> bytes:
        """Returns the query datagram with this id."""
        # The rest of the 12-byte header: recursion desired, one question, no records.
        return number + b"\1\0\0\1\0\0\0\0\0\0" + self._question

    def _is_mine(self, data: bytes, number: bytes) -> bool:
        """Returns whether a datagram repeats the id ``number`` and the question of our query."""
        return (
            len(data) > 11
            and data[:2] == number
            and data[12 : 12 + len(self._question)] == self._question
        )

    def _addresses(self, data: bytes) -> list[str]:
        """Returns the addresses in the answer section. Raises IndexError or ValueError if it is malformed."""
        answer_count = int.from_bytes(data[6:8], "big")
        offset = 12 + len(self._question)
        addresses = []
        for _ in range(answer_count):
            # Skip the record's name: labels that end with a zero byte, or with a two-byte pointer (top bits 11).
            while data[offset] & 0xC0 != 0xC0 and data[offset]:
                offset += data[offset] + 1
            offset += 2 if data[offset] else 1

            # Then come the type (2 bytes), the class (2), the TTL (4), the length (2) and the value.
            kind = int.from_bytes(data[offset : offset + 2], "big")
            length = int.from_bytes(data[offset + 8 : offset + 10], "big")
            value = data[offset + 10 : offset + 10 + length]
            offset += 10 + length

            if kind == self._type:  # other records, such as a CNAME, are skipped
                family = socket.AF_INET if kind == self.TYPES["A"] else socket.AF_INET6
                addresses.append(socket.inet_ntop(family, value))
        return addresses


def refusal(code: int) -> Result:
    """Returns the result for a DNS error code."""
    rcode = {1: "FORMERR", 2: "SERVFAIL", 3: "NXDOMAIN", 5: "REFUSED"}.get(code, str(code))
    return Result(RequestOutcome.ERROR, detail=f"DNS {rcode}")


class _Datagram(asyncio.DatagramProtocol):
    """Waits for the datagram that answers the query, and ignores all others."""

    def __init__(self, is_response: Callable[[bytes], bool]) -> None:
        self.answer: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()
        self._is_response = is_response

    def datagram_received(self, data: bytes, addr: object) -> None:  # noqa: ARG002
        if self._is_response(data) and not self.answer.done():
            self.answer.set_result(data)

    def error_received(self, exc: Exception) -> None:
        if not self.answer.done():
            self.answer.set_exception(exc)

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002
        if not self.answer.done():
            self.answer.cancel()
        elif not self.answer.cancelled():
            self.answer.exception()  # retrieved, so that asyncio does not log it


def _instance_of(where: str, headers: Mapping[str, str], body: str) -> str:
    """Returns the instance that a response names at ``body``, ``header:NAME`` or ``json:FIELD.FIELD``; empty if
    none."""
    source, _, name = where.partition(":")
    if source == "body":
        return body.strip()[:200]
    if source == "header":
        return headers.get(name.lower(), "")

    try:
        value: Any = json.loads(body)
        for step in name.split("."):
            value = value[int(step)] if isinstance(value, list) else value[step]
    except ValueError, KeyError, IndexError, TypeError:
        return ""
    return str(value)


def tls_context(config: Mapping[str, Any]) -> ssl.SSLContext:
    context = trust_store.client_context(cafile=config["ca"] or None)
    if not config["verify"]:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    return context
