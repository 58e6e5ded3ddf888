"""The HTTP server of the gate and the example service."""

from __future__ import annotations

import socket
import threading

from pytest_k8sha.experiments.failover.http_server import Request, Response, Server


def test_a_truncated_request_is_not_handled() -> None:
    """A client that times out between its headers and its body must not cause a write with a partial value."""
    bodies = []

    def answer(request: Request) -> Response:
        bodies.append(request.body)
        return Response()

    with Server("127.0.0.1:0", answer) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        for body in (b"", b"ab", b"abcd"):
            with socket.create_connection(("127.0.0.1", server.server_port), timeout=30) as client:
                client.sendall(b"PUT /x HTTP/1.0\r\nContent-Length: 4\r\n\r\n" + body)
                client.shutdown(socket.SHUT_WR)
                client.makefile("rb").read()
        server.shutdown()
    assert bodies == [b"abcd"]
