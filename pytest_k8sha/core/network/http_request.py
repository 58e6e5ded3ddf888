"""One HTTP request to a service, sent once on a connection of its own: no retry and no redirect hide an outage."""

from __future__ import annotations

import http.client
import io
import socket
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.network import api_only, trust_store

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer, WriteableBuffer

FAILURES = (OSError, http.client.HTTPException)
"""The exceptions that `ask` raises if there is no usable response."""


@dataclass(frozen=True)
class Reply:
    """An HTTP response. The names of ``headers`` are in lower case."""

    status: int
    headers: Mapping[str, str]
    body: bytes

    @property
    def text(self) -> str:
        return self.body.decode("utf-8", "replace")


def checked(url: str) -> str:
    """Returns the URL unchanged. Raises `UsageError` if it is not a valid HTTP or HTTPS URL."""
    try:
        parts = urlsplit(url)
        valid = parts.scheme in {"http", "https"} and parts.hostname and parts.port != 0
    except ValueError:
        valid = False

    if not valid:
        raise UsageError("not a valid HTTP URL", value=url, allowed=["http://…", "https://…"])
    return url


def ask(
    method: str,
    url: str,
    body: bytes | None = None,
    *,
    timeout: float,
    headers: Mapping[str, str] | None = None,
    proxy: str = "",
) -> Reply:
    """Sends one request. ``timeout`` is in seconds and covers everything from the end of DNS resolution to the last
    byte of the response. ``proxy`` is the URL of a proxy; the environment is not read, since probes must connect
    directly.

    Raises one of `FAILURES`, such as ``ConnectionRefusedError`` if nothing listens.
    """
    deadline = clock.Deadline(timeout)
    if proxy:
        from pytest_k8sha.core.network import http_proxy  # only a proxy needs urllib3

        api_only.admit_url(url)
        return Reply(*http_proxy.send(proxy, method, url, body, headers or {}, deadline))

    parts = urlsplit(url)
    secure = parts.scheme == "https"
    host = parts.hostname or ""
    default_port = 443 if secure else 80
    connection = http.client.HTTPConnection(host, parts.port or default_port)
    connection.default_port = default_port
    sock = _connected(host, connection.port, deadline)
    try:
        if secure:
            context = trust_store.client_context()
            context.set_alpn_protocols(["http/1.1"])
            sock.settimeout(_left(deadline))
            sock = context.wrap_socket(sock, server_hostname=host)

        deadline_socket: Any = _DeadlineSocket(sock, deadline)
        connection.sock = deadline_socket
        path = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
        connection.request(method, path, body, dict(headers or {}))
        response = connection.getresponse()
        return Reply(
            response.status,
            {name.lower(): text for name, text in response.getheaders()},
            response.read(),
        )
    finally:
        sock.close()


def _left(deadline: clock.Deadline) -> float:
    """Returns the seconds left. Raises ``TimeoutError`` if the deadline has passed."""
    if deadline.passed:
        raise TimeoutError(f"timed out after {deadline.seconds:g} s")
    return max(deadline.left, 0.001)  # 0 would mean not to wait at all


def _connected(host: str, port: int, deadline: clock.Deadline) -> socket.socket:
    """Connects to the first address that accepts. All attempts share one deadline."""
    problem = OSError(f"{host} has no address")
    for family, kind, protocol, _, address in socket.getaddrinfo(
        host, port, type=socket.SOCK_STREAM
    ):
        sock = socket.socket(family, kind, protocol)
        try:
            sock.settimeout(_left(deadline))
            sock.connect(address)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        except OSError as error:
            sock.close()
            problem = error
        else:
            return sock

    raise problem


class _DeadlineSocket(io.RawIOBase):
    """A socket wrapper for `http.client` that applies one deadline to all reads and writes. The caller closes the
    socket."""

    def __init__(self, link: socket.socket, deadline: clock.Deadline) -> None:
        self._link = link
        self._clock = deadline

    def sendall(self, data: ReadableBuffer) -> None:
        self._link.settimeout(_left(self._clock))
        self._link.sendall(data)

    def readinto(self, buffer: WriteableBuffer) -> int:
        self._link.settimeout(_left(self._clock))
        return self._link.recv_into(buffer)

    def readable(self) -> bool:
        return True

    def makefile(self, _: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def close(self) -> None:
        """Does nothing, because `http.client` calls this before the response is read."""
