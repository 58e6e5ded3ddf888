"""The client library's WebSocket to a connecting subresource, such as ``exec``: it leaves no socket open, and waits for
nothing that has arrived.

Imported where one is opened: it loads the client library.
"""

from __future__ import annotations

import select

from kubernetes.stream.ws_client import CLOSE_CHANNEL, V5_CHANNEL_PROTOCOL, WSClient
from websocket import ABNF


class Stream(WSClient):
    """A connection whose `close` closes it, also when the server, or the network, closed it first."""

    def update(self, timeout: float = 0) -> None:
        """Reads all available frames, waiting at most ``timeout`` seconds.

        Replaces the library's method: release 36 reads one frame and then waits on the socket, even if the next frame
        arrived in the same TLS record.
        """
        while self._connected and self._wait_for_data(timeout):
            timeout = 0
            kind, frame = self.sock.recv_data_frame(control_frame=True)
            data = bytes(frame.data or b"")
            if kind == ABNF.OPCODE_CLOSE:
                self._connected = False
            elif kind not in {ABNF.OPCODE_BINARY, ABNF.OPCODE_TEXT} or len(data) < 2:
                continue
            # The first byte of a frame is its channel.
            elif data[0] == CLOSE_CHANNEL and self.subprotocol == V5_CHANNEL_PROTOCOL:
                self._closed_channels.add(data[1])
            else:
                self._channels[data[0]] = self._channels.get(data[0], b"") + data[1:]

    def _wait_for_data(self, timeout: float) -> bool:
        if not self.sock.connected:
            self._connected = False
            return False

        socket = self.sock.sock
        if hasattr(socket, "pending") and socket.pending():  # what TLS has decrypted already
            return True

        poll = select.poll()
        poll.register(socket, select.POLLIN)
        return bool(poll.poll(timeout * 1000))

    def take(self, channel: int) -> bytes:
        """Returns the data that `update` has read on a channel. The library's ``read_channel`` may read more, for other
        channels too, and a caller that has already polled those would then wait for data that is buffered."""
        return bytes(self._channels.pop(channel, b""))

    def close(self, **options: object) -> None:
        try:
            super().close(**options)  # type: ignore[no-untyped-call]
        finally:
            self.sock.shutdown()
