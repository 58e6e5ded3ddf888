"""Reads an HTTP/1 response from the bytes of a connection or a port-forward, as they arrive."""

from __future__ import annotations

import h11

_LONGEST_HEAD = 2**20


class ResponseReader:
    """Reads the final response to one request, and skips interim ones such as ``103 Early Hints``.

    The names in ``headers`` are lower case. ``problem`` says why the response is invalid.
    """

    def __init__(self, method: str = "GET") -> None:
        self.status = 0
        self.headers: dict[str, str] = {}
        self.is_complete = False
        self.problem = ""
        self._body = bytearray()

        # The caller sends the request. h11 only has to know its method, and that it may ask for another protocol.
        self._connection = h11.Connection(h11.CLIENT, max_incomplete_event_size=_LONGEST_HEAD)
        headers = [("Host", "server"), ("Upgrade", "any")]
        self._connection.send(h11.Request(method=method, target="/", headers=headers))

    @property
    def has_ended(self) -> bool:
        return self.is_complete or bool(self.problem)

    @property
    def body(self) -> str:
        return self._body.decode("utf-8", "replace")

    @property
    def unread(self) -> bytes:
        """What arrived after a complete response: the start of the next one."""
        return self._connection.trailing_data[0]

    def feed(self, data: bytes) -> None:
        """Reads the next bytes of the connection."""
        if data:  # h11 takes no bytes for the end of the connection
            self._receive(data, "invalid HTTP response")

    def feed_eof(self) -> None:
        """Notes the end of the connection, which completes a response that declares no length."""
        self._receive(b"", "truncated HTTP response")

    def _receive(self, data: bytes, problem: str) -> None:
        if self.has_ended:
            return

        self._connection.receive_data(data)
        try:
            while not self.is_complete:
                event = self._connection.next_event()
                if event is h11.NEED_DATA:
                    return
                self._take(event)
        except h11.RemoteProtocolError:
            self.problem = problem  # the message of h11 may quote a header, such as a cookie

    def _take(self, event: object) -> None:
        if isinstance(event, h11.InformationalResponse | h11.Response):
            self.status = event.status_code
            self.headers = {name.decode(): value.decode("latin-1") for name, value in event.headers}
            # After 101 Switching Protocols, the connection no longer speaks HTTP.
            self.is_complete = self._connection.their_state is h11.SWITCHED_PROTOCOL
        elif isinstance(event, h11.Data):
            self._body += event.data
        elif isinstance(event, h11.EndOfMessage):
            self.is_complete = True
