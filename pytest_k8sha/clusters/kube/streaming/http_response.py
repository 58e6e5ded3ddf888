"""Parses raw HTTP responses, and finds where one ends."""

from __future__ import annotations

import http.client
import io
from types import SimpleNamespace


def read(data: bytes, method: str) -> tuple[int, dict[str, str], str]:
    """Returns the status, headers (lower-case names) and body. Raises the errors of `http.client` if it is
    malformed."""
    socket = SimpleNamespace(makefile=lambda *_: io.BytesIO(data))
    response = http.client.HTTPResponse(socket, method=method)  # type: ignore[arg-type]
    response.begin()
    body = response.read()
    return (
        response.status,
        {k.lower(): v for k, v in response.getheaders()},
        body.decode("utf-8", "replace"),
    )


def length(data: bytearray) -> int:
    """Returns the length in bytes that the first response declares; 0 while that is not yet known."""
    head, blank, _ = bytes(data).partition(b"\r\n\r\n")
    if not blank:
        return 0

    begin = len(head) + 4
    for line in head.lower().split(b"\r\n")[1:]:
        name, _, value = line.partition(b":")
        if name == b"content-length" and value.strip().isdigit():
            return begin + int(value)
        if name == b"transfer-encoding" and b"chunked" in value:
            return _chunked(data, begin)
    return begin


def _chunked(data: bytearray, start: int) -> int:
    """Returns the end of a chunked body that begins at ``start`` (RFC 9112, section 7.1); 0 while it is incomplete.
    Trailers are not expected, since no request asks for them."""
    while (end := data.find(b"\r\n", start)) >= 0:
        size = int(bytes(data[start:end]).partition(b";")[0], 16)
        start = end + 2 + size + 2
        if size == 0:
            return start if start <= len(data) else 0
    return 0
