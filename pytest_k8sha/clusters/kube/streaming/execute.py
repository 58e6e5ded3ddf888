"""Running a command in a container through the ``exec`` subresource."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.transport.connection import warm
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, TransportError

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client


ERROR_CHANNEL = 3
"""Where the server sends the final Status (remotecommand protocol v4 and v5)."""

FRAME_BYTES = 1 << 20
"""The most input in one frame. The server closes the connection at a frame of more than 32 MiB
(``DefaultMaxPayloadBytes`` of golang.org/x/net/websocket)."""


@dataclass(frozen=True)
class ExecResult:
    """The result of a command in a container. It is true if the exit code is 0, even without any output.

    For example::

        archive = cluster.execute("deployment/shop", "tar -c /data")
        assert archive, archive.stderr
        Path("data.tar").write_bytes(archive.stdout_bytes)
    """

    code: int
    stdout: str
    stderr: str
    stdout_bytes: bytes = field(default=b"", repr=False, compare=False)
    """The exact output. In ``stdout``, bytes that are not UTF-8 are replaced."""

    def __bool__(self) -> bool:
        return self.code == 0


_Results = dict[tuple[str, ...], ExecResult]
_recorded: ContextVar[_Results | None] = ContextVar("recorded commands", default=None)


@contextmanager
def recorded_commands() -> Iterator[_Results]:
    """Yields a dictionary that gets the latest result of each command that this thread executes during the block."""
    results: _Results = {}
    token = _recorded.set(results)
    try:
        yield results
    finally:
        _recorded.reset(token)


def execute(
    client: Client,
    pod: str,
    namespace: str,
    command: Sequence[str],
    *,
    container: str = "",
    stdin: bytes | Iterable[bytes] = b"",
    timeout: float = 30.0,
) -> ExecResult:
    """Runs ``command`` (no shell) and returns its outputs and exit code. ``timeout`` is for the whole, in seconds.

    ``stdin`` may be a stream of chunks. The command must then print little, and must know how many bytes to read: older
    servers cannot signal the end of the input.

    Raises `ApiError` when the server refuses, `TransportError` (timeout) when the command does not end in time, and
    `TransportError` (truncated) when the connection ended without the status that carries the exit code.
    """
    warm()  # outside the timeout
    deadline = clock.Deadline(timeout)
    has_input = bool(stdin)
    socket, path = connect(
        client, pod, namespace, command, container=container, stdin=has_input, timeout=timeout
    )
    with closing(socket):
        if has_input:
            chunks = [stdin] if isinstance(stdin, bytes | bytearray) else stdin
            _send(socket, chunks, deadline, path)
        out, err, status = _listen(socket, deadline, command[0], path)

    result = ExecResult(
        exit_code(status, path), out.decode("utf-8", "replace"), err.decode("utf-8", "replace"), out
    )
    results = _recorded.get()
    if results is not None:
        results[tuple(command)] = result
    return result


def connect(
    client: Client,
    pod: str,
    namespace: str,
    command: Sequence[str],
    *,
    container: str,
    stdin: bool,
    timeout: float,
) -> tuple[Any, str]:
    """Starts a command and returns the connection to it, with the path for messages. Raises as `Client.socket`."""
    path = f"/api/v1/namespaces/{namespace}/pods/{pod}/exec"
    query = {
        "command": list(command),
        "stdout": "true",
        "stderr": "true",
        "stdin": str(stdin).lower(),
        "tty": "false",
    }
    if container:
        query["container"] = container
    return client.socket(path, query=query, timeout=timeout), path


def _send(socket: Any, chunks: Iterable[bytes], deadline: clock.Deadline, path: str) -> None:
    """Writes the standard input, and signals its end if the server can take that."""
    from websocket import WebSocketException

    for chunk in chunks:
        for start in range(0, len(chunk), FRAME_BYTES):
            if deadline.passed:
                cause = f"no end after {deadline.seconds:g} s"
                raise TransportError("timeout", method="EXEC", path=path, cause=cause)

            try:
                socket.write_stdin(chunk[start : start + FRAME_BYTES])
            except WebSocketException, OSError:
                return  # the command may have exited, and its status says why

    if socket.subprotocol == "v5.channel.k8s.io":  # only v5 can signal the end of the input
        with suppress(WebSocketException, OSError):
            socket.close_channel(0)


def _listen(
    socket: Any, deadline: clock.Deadline, command: str, path: str
) -> tuple[bytes, bytes, bytes]:
    """Reads both outputs and the status, which the server sends last. It need not close the connection then: some leave
    that to the client when the command could not be started."""
    from websocket import WebSocketException

    out = bytearray()
    err = bytearray()
    status = bytearray()
    ended = False
    while not (status or ended):
        # One more iteration reads the data that arrived as the connection closed.
        ended = not socket.is_open()
        try:
            receive(socket, min(1.0, deadline.left), out, err, status)
        except (WebSocketException, OSError) as error:
            raise TransportError("reset", method="EXEC", path=path, cause=str(error)) from error

        if deadline.passed and not status:
            cause = f"{command} did not exit within {deadline.seconds:g} s"
            raise TransportError("timeout", method="EXEC", path=path, cause=cause)

    return bytes(out), bytes(err), bytes(status)


def receive(socket: Any, timeout: float, out: bytearray, err: bytearray, status: bytearray) -> None:
    """Appends what arrives within ``timeout`` seconds to the buffer of each channel."""
    from websocket import WebSocketTimeoutException

    with suppress(WebSocketTimeoutException):  # an incomplete frame, left to the caller's deadline
        socket.update(timeout=timeout)
        for channel, kept in ((ERROR_CHANNEL, status), (1, out), (2, err)):
            kept.extend(socket.take(channel))


def exit_code(raw: bytes, path: str) -> int:
    """The exit code from the Status that ends an exec. Raises `TransportError` (truncated) when there is none, and
    `ApiError` when the command never ran."""
    try:
        status = json.loads(raw)
    except ValueError as error:
        cause = "the connection ended without the status that carries the exit code"
        raise TransportError("truncated", method="EXEC", path=path, cause=cause) from error

    if status.get("status") == "Success":
        return 0

    for cause in (status.get("details") or {}).get("causes") or []:
        if cause.get("reason") == "ExitCode":
            return int(cause["message"])

    # The command never ran, such as an executable that is not there.
    raise ApiError(
        500,
        method="EXEC",
        path=path,
        reason=status.get("reason", ""),
        message=status.get("message", ""),
    )
