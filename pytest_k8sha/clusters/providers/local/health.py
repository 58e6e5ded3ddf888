"""Whether an API server is ready, asked from inside the supervisor.

This is the supervisor's only HTTP code: it must start quickly and stay small, so it imports no Kubernetes client. It
requests only ``/readyz``, as a user of the group ``system:monitoring``.
"""

from __future__ import annotations

import asyncio
import re
import ssl
from pathlib import Path

_LENGTH = re.compile(r"(?i)\r\ncontent-length: *(\d+)")


class Prober:
    """Asks API servers on 127.0.0.1 for ``/readyz``."""

    def __init__(self, pki: Path) -> None:
        self._tls = ssl.create_default_context(cafile=str(pki / "ca.crt"))
        self._tls.load_cert_chain(pki / "monitor.crt", pki / "monitor.key")
        self._kept: dict[int, tuple[asyncio.StreamReader, asyncio.StreamWriter]] = {}

    async def listens(self, port: int) -> bool:
        """Whether anything listens on the port. A refused connection means no; a timeout does not."""
        try:
            async with asyncio.timeout(1.0):
                _, writer = await asyncio.open_connection("127.0.0.1", port)
        except TimeoutError:
            return True
        except OSError:
            return False

        writer.transport.abort()
        return True

    async def ready(self, port: int, timeout: float = 1.0, *, keep: bool = False) -> str:
        """Returns an empty string if the server is ready, otherwise the error. With ``keep`` the connection is reused
        until `close`, which saves a handshake per probe."""
        link = self._kept.pop(port, None)
        try:
            async with asyncio.timeout(timeout):
                if link is None:
                    link = await asyncio.open_connection(
                        "127.0.0.1", port, ssl=self._tls, server_hostname="127.0.0.1"
                    )

                reader, writer = link
                writer.write(b"GET /readyz HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
                head = (await reader.readuntil(b"\r\n\r\n")).decode("utf-8", "replace")
                length = _LENGTH.search(head)
                await reader.readexactly(int(length[1]) if length else 0)
        except (OSError, ValueError, EOFError, asyncio.LimitOverrunError) as error:
            if link is not None:
                link[1].transport.abort()
            return f"no answer ({str(error) or type(error).__name__})"

        if keep and length:
            self._kept[port] = link
        else:
            writer.transport.abort()

        if head.startswith("HTTP/1.1 200 "):
            return ""
        return head.splitlines()[0]

    def close(self) -> None:
        while self._kept:
            _, (_, writer) = self._kept.popitem()
            writer.transport.abort()
