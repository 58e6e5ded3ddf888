"""A name server on loopback, as far as a resolver's question needs one (RFC 1035)."""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

NXDOMAIN = 3


def answer(query: bytes, code: int, address: str = "") -> bytes:
    """A reply to one question: a code, and with an address an A record with the question's name as a pointer (RFC 1035,
    4.1.4)."""
    answers = 1 if address and not code else 0
    head = (
        query[:2] + bytes([0x81, 0x80 | code]) + b"\0\1" + answers.to_bytes(2, "big") + b"\0\0\0\0"
    )
    record = b"\xc0\x0c\0\1\0\1\0\0\0\x1e\0\4" + socket.inet_aton(address) if answers else b""
    return head + query[12:] + record


def asked(query: bytes) -> tuple[str, bool]:
    """The name that a query asks for, and whether it wants an address of version 4."""
    labels, place = [], 12
    while query[place]:
        labels.append(query[place + 1 : place + 1 + query[place]].decode())
        place += query[place] + 1
    return ".".join(labels), query[place + 1 : place + 3] == b"\0\1"


@contextmanager
def serving(zone: Mapping[str, str]) -> Iterator[str]:
    """A name server that knows these names; gives its HOST:PORT."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.bind(("127.0.0.1", 0))

        def serve() -> None:
            while True:
                try:
                    query, peer = sock.recvfrom(512)
                except OSError:
                    return
                if not query:
                    return
                name, v4 = asked(query)
                reply = answer(
                    query, 0 if name in zone else NXDOMAIN, zone.get(name, "") if v4 else ""
                )
                sock.sendto(reply, peer)

        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        yield f"127.0.0.1:{sock.getsockname()[1]}"
        sock.sendto(b"", sock.getsockname())  # wakes the thread
        thread.join(10)
