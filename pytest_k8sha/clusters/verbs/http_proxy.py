"""A local HTTP proxy that routes every host name to one Service, such as that of an ingress controller."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from pytest_k8sha.clusters.verbs.port_forward import CONNECT_TIMEOUT, PortForward
from pytest_k8sha.core.errors import K8shaError

if TYPE_CHECKING:
    import socket

    from pytest_k8sha.clusters.kube.streaming.forward import Forward

LONGEST_HEAD = 65536


class HttpProxy(PortForward):
    """The proxy. ``connector`` takes the port of a URL and raises if the Service lacks it. Names are never resolved."""

    def __init__(self, connector: Callable[[int], Callable[[], Forward]]) -> None:
        super().__init__(lambda: connector(0)())
        self._connector = connector

    def _read_destination(self, caller: socket.socket) -> tuple[Callable[[], Forward], bytes]:
        caller.settimeout(CONNECT_TIMEOUT)
        received = b""
        while b"\r\n\r\n" not in received:
            chunk = caller.recv(LONGEST_HEAD)
            if not chunk or len(received) > LONGEST_HEAD:
                raise ConnectionAbortedError
            received += chunk

        caller.settimeout(None)
        try:
            method, url, _ = received.decode("latin-1").split(" ", 2)
            connect = self._connector(
                urlsplit(f"//{url}" if method == "CONNECT" else url).port or 80
            )
        except (ValueError, K8shaError) as error:
            reason = " ".join(str(error).split())
            caller.sendall(
                f"HTTP/1.1 502 {reason}\r\nContent-Length: 0\r\n\r\n".encode("ascii", "replace")
            )
            raise ConnectionAbortedError from error

        if method != "CONNECT":
            return connect, _for_server(received)

        caller.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
        return connect, received.partition(b"\r\n\r\n")[2]


def _for_server(request: bytes) -> bytes:
    """Rewrites a proxy request for the origin server, with a path instead of a URL. The connection closes afterwards so
    that the next request is rewritten too. An upgraded connection, such as a WebSocket, stays open."""
    head, _, body = request.partition(b"\r\n\r\n")
    head = re.sub(rb"^(\S+) http://[^/?\s]*/?", rb"\1 /", head)
    if b"\r\nupgrade:" not in head.lower():
        head = re.sub(rb"(?i)\r\n(proxy-)?connection:[^\r]*", b"", head) + b"\r\nConnection: close"
    return head + b"\r\n\r\n" + body
