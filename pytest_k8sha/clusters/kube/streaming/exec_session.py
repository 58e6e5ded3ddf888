"""An interactive command in a container: its input stays open, and each response is awaited.

Starting a command costs a connection and a process; a session shares them among hundreds of requests.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.streaming.execute import connect, exit_code, receive
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import RequestError, TransportError

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client


class CommandEnded(RequestError):
    """The command exited before it responded. ``code`` is its exit code, ``said`` the tail of its standard error."""

    def __init__(self, command: str, code: int, stderr: str) -> None:
        self.code = code
        self.said = stderr
        super().__init__(f"{command} exited with code {code}: {stderr or 'no error output'}")


class ExecSession:
    """One session, for one thread at a time. Raises `ApiError` and `TransportError` if it cannot be opened."""

    def __init__(
        self,
        client: Client,
        pod: str,
        namespace: str,
        command: Sequence[str],
        *,
        container: str = "",
        timeout: float = 10.0,
    ) -> None:
        self._command = command[0]
        self._socket, self._path = connect(
            client, pod, namespace, command, container=container, stdin=True, timeout=timeout
        )
        self._stdout = bytearray()
        self._stderr = bytearray()
        self._status = bytearray()

    def ask(self, text: bytes, until: bytes, timeout: float) -> tuple[bytes, bytes]:
        """Sends ``text``, and returns what the command printed before the line that begins with ``until``, and the rest
        of that line.

        Raises `CommandEnded` if the command exits first, and `TransportError` after ``timeout`` seconds or if the
        connection breaks. A late response precedes that of the next request, so ``until`` must distinguish them.
        """
        from websocket import WebSocketException

        deadline = clock.Deadline(timeout)
        ended = False
        try:
            self._socket.write_stdin(text)
            while True:
                response = self._answer(until)
                if response is not None:
                    return response
                if self._status:
                    tail = self._stderr.decode("utf-8", "replace").strip()[-1000:]
                    raise CommandEnded(
                        self._command, exit_code(bytes(self._status), self._path), tail
                    )

                if ended:
                    cause = f"{self._command} was disconnected before it responded"
                    raise TransportError("reset", method="EXEC", path=self._path, cause=cause)

                if deadline.passed:
                    cause = f"{self._command} did not respond within {timeout:g} s"
                    raise TransportError("timeout", method="EXEC", path=self._path, cause=cause)

                # One more iteration reads the buffered data (see `execute`).
                ended = not self._socket.is_open()
                receive(self._socket, deadline.left, self._stdout, self._stderr, self._status)
        except (WebSocketException, OSError) as error:
            raise TransportError(
                "reset", method="EXEC", path=self._path, cause=str(error)
            ) from error

    def _answer(self, until: bytes) -> tuple[bytes, bytes] | None:
        """Returns the response once its final line is complete."""
        start = 0 if self._stdout.startswith(until) else self._stdout.find(b"\n" + until) + 1
        if start == 0 and not self._stdout.startswith(until):
            return None

        end = self._stdout.find(b"\n", start)
        if end < 0:
            return None

        before = bytes(self._stdout[:start])
        rest = bytes(self._stdout[start + len(until) : end])
        del self._stdout[: end + 1]
        return before, rest

    def close(self) -> None:
        """Closes the session; the command sees the end of its input, or a closed pipe. Idempotent."""
        self._socket.close()
