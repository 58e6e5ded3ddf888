"""Port forwarding to a pod: many streams over one connection, each a connection inside the pod's network.

The container runtime connects to the pod's loopback interface, so this traffic bypasses NetworkPolicies.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Self

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client

LANES = 60
"""The maximum number of streams per connection. A channel number is one ASCII byte, and each stream uses two
channels."""

DATA, ERRORS = 0, 1
"""The kinds of data received: bytes from the pod, or the kubelet's error for a stream that failed."""


def is_refusal(error: bytes) -> bool:
    """Whether a stream failed because nothing listens on the pod's port. The kubelet sends only a text, no code."""
    return b"connection refused" in error.lower()


class Forward:
    """One port-forward connection with ``lanes`` streams. Use it as a context manager, from one thread at a time.

    Raises `ApiError` and `TransportError` if it cannot be opened. After that, a ``WebSocketException`` or an
    `OSError` means that the connection has ended.
    """

    def __init__(
        self, client: Client, pod: str, namespace: str, port: int, lanes: int = LANES
    ) -> None:
        self.lanes = min(lanes, LANES)
        self._begun: set[int] = set()
        path = f"/api/v1/namespaces/{namespace}/pods/{pod}/portforward"
        self._socket: Any = client.socket(
            path, query={"ports": [str(port)] * self.lanes}, timeout=30.0
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._socket.close()

    def abort(self) -> None:
        """Closes the connection without waiting for the server to confirm it."""
        self._socket.close(timeout=0)

    def fileno(self) -> int:
        """Returns the file descriptor to wait on once `read` returns nothing."""
        return int(self._socket.sock.sock.fileno())

    @property
    def is_open(self) -> bool:
        return bool(self._socket.is_open())

    def write(self, lane: int, data: bytes) -> None:
        self._socket.write_channel(2 * lane, data)

    def read(self, timeout: float) -> list[tuple[int, int, bytes]]:
        """Returns the data received within ``timeout`` seconds: the stream, `DATA` or `ERRORS`, and the bytes."""
        self._socket.update(timeout=timeout)
        channels, frames = self._socket._channels, []  # noqa: SLF001 - its own reader may wait for more
        for channel, data in list(channels.items()):
            if channel not in self._begun:
                if len(data) < 2:
                    continue
                self._begun.add(channel)
                data = data[2:]  # each stream begins with the two bytes of its port

            del channels[channel]
            if data and channel < 2 * self.lanes:
                frames.append((*divmod(channel, 2), data))
        return frames
