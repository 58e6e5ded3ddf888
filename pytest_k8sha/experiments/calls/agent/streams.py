"""Holds back or removes single streams of an HTTP/2 connection, and keeps it valid for both peers.

Frames pass unchanged until a fault selects a stream. From then on, three things need care:

- **Header compression.** The peers' dynamic tables differ, so each header block is encoded again.
- **Stream ids** must increase. A stream that others have overtaken gets a new id towards the server.
- **Flow control.** The proxy returns the credit for data that it holds or discards, so that the other
  streams go on. If it forwards such data later, it keeps the credit that the server returns for it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field

from pytest_k8sha.experiments.calls.agent import headers, http2
from pytest_k8sha.experiments.calls.agent.headers import DecodedFrame


@dataclass
class Stream:
    """A stream with the ``id`` that the client knows. ``server_id`` is 0 until the server knows it."""

    id: int
    server_id: int = 0
    is_held: bool = False
    discards_request: bool = False
    discards_response: bool = False
    request_ended: bool = False
    response_ended: bool = False
    pending: deque[DecodedFrame] = field(default_factory=deque)
    """The client's frames that wait for the end of a fault, or for the server's window."""
    deferred_response: bytes = b""
    """The proxy's own response, if it waits for the end of the request."""


class Streams:
    """The open streams of one connection. Writes frames with the two functions, and never waits."""

    def __init__(
        self, to_client: Callable[[bytes], None], to_server: Callable[[bytes], None]
    ) -> None:
        self._to_client = to_client
        self._to_server = to_server
        self.by_client_id: dict[int, Stream] = {}
        self.by_server_id: dict[int, Stream] = {}
        self._is_rewriting = False
        self._last_server_id = -1
        self._highest_accepted_id = http2.MAX_STREAM
        """The server lowers it with GOAWAY."""
        self._window = http2.INITIAL_WINDOW
        """How many more bytes of data the server accepts on the connection."""
        self._advanced_credit = 0
        """The credit that the client has already got for forwarded data."""

    def open(self, stream_id: int) -> Stream:
        self.by_client_id[stream_id] = Stream(stream_id)
        return self.by_client_id[stream_id]

    def hold(self, stream: Stream) -> None:
        self._is_rewriting = True
        stream.is_held = True

    def release(self, stream: Stream) -> None:
        stream.is_held = False
        self._forward_pending(stream)

    def discard_request(self, stream: Stream) -> None:
        """Keeps the rest of a request from the server.

        If that is all of it, the server only sees that an id was skipped, which HTTP/2 allows.
        """
        self._is_rewriting = True
        stream.discards_request = True
        stream.pending.clear()

    def discard_response(self, stream: Stream) -> None:
        self._is_rewriting = True
        stream.discards_response = True

    def respond(
        self, stream: Stream, fields: list[headers.Header], *, after_request: bool = False
    ) -> None:
        """Ends a stream with a response of the proxy."""
        self._detach_server(stream)

        block = headers.encode(fields)
        response = http2.header_frame(http2.HEADERS, http2.END_STREAM, stream.id, block).raw
        if after_request:
            stream.deferred_response = response
        else:
            self._to_client(response)

        stream.response_ended = True
        self._forget_if_ended(stream)

    def reset(self, stream: Stream, error_code: int) -> None:
        self._detach_server(stream)
        self._to_client(http2.reset(stream.id, error_code))
        self._forget(stream)

    def _detach_server(self, stream: Stream) -> None:
        self.discard_request(stream)
        if self.by_server_id.pop(stream.server_id, None):
            self._to_server(http2.reset(stream.server_id, http2.CANCEL))

    def _forget(self, stream: Stream) -> None:
        stream.pending.clear()
        self.by_client_id.pop(stream.id, None)
        self.by_server_id.pop(stream.server_id, None)

    def _forget_if_ended(self, stream: Stream) -> None:
        if stream.request_ended and stream.response_ended:
            self._forget(stream)

    def from_client(self, decoded: DecodedFrame) -> None:
        """Forwards, holds or discards a frame of the client."""
        frame = decoded.frame
        stream = self.by_client_id.get(frame.stream)

        # Priorities are only hints, and refer to ids that may have changed.
        if self._is_rewriting and frame.type in {http2.PRIORITY_FRAME, http2.PRIORITY_UPDATE}:
            return

        if stream:
            self._on_request_frame(stream, decoded)
        elif frame.stream and self._is_rewriting:  # the stream is closed
            self._to_client(http2.window_update(0, frame.data_size))
        else:
            self._window -= frame.data_size
            self._to_server(frame.raw)

    def _on_request_frame(self, stream: Stream, decoded: DecodedFrame) -> None:
        frame = decoded.frame
        if frame.type == http2.RST_STREAM:
            # On a stream that the server has not seen, this would be a connection error.
            if stream.server_id in self.by_server_id:
                self._forward(stream, decoded)
            self._forget(stream)
        elif stream.discards_request:
            self._discard_request_frame(stream, frame)
        elif self._must_wait(stream, frame):
            stream.pending.append(decoded)
            self._to_client(http2.window_update(0, frame.data_size))
            self._forward_pending(stream)
        else:
            self._forward(stream, decoded)

    def _must_wait(self, stream: Stream, frame: http2.Frame) -> bool:
        if stream.is_held:
            return True
        if not self._is_rewriting or not frame.is_message:
            return False
        return bool(stream.pending) or frame.data_size > self._window

    def _discard_request_frame(self, stream: Stream, frame: http2.Frame) -> None:
        self._to_client(http2.window_update(0, frame.data_size))
        if frame.ends_stream:
            stream.request_ended = True
            self._to_client(stream.deferred_response)
            self._forget_if_ended(stream)
        elif stream.response_ended:
            # Lets the client send the rest of a request that the proxy answers.
            self._to_client(http2.window_update(stream.id, frame.data_size))

    def _forward_pending(self, stream: Stream) -> None:
        while stream.pending and not stream.is_held:
            decoded = stream.pending[0]
            if decoded.frame.data_size <= self._window:
                stream.pending.popleft()
            elif self._window > 0 and not decoded.frame.flags & http2.PADDED:
                # A server may return no credit until its window is used up.
                first, rest = decoded.frame.split_data(self._window)
                decoded = DecodedFrame(first)
                stream.pending[0] = DecodedFrame(rest)
            else:
                return

            self._advanced_credit += decoded.frame.data_size
            self._forward(stream, decoded)

    def _forward(self, stream: Stream, decoded: DecodedFrame) -> None:
        if not stream.server_id:
            stream.server_id = max(stream.id, self._last_server_id + 2)
            self._last_server_id = stream.server_id
            if self._is_ignored(stream):
                self.reset(stream, http2.REFUSED_STREAM)
                return
            self.by_server_id[stream.server_id] = stream

        self._window -= decoded.frame.data_size
        self._to_server(self._serialize(decoded, stream.server_id))
        if decoded.frame.ends_stream:
            stream.request_ended = True
            self._forget_if_ended(stream)

    def _is_ignored(self, stream: Stream) -> bool:
        """Returns whether a GOAWAY excludes a stream only by its new id, so the client cannot tell."""
        return stream.id <= self._highest_accepted_id < stream.server_id

    def from_server(self, decoded: DecodedFrame) -> None:
        """Forwards or discards a frame of the server."""
        frame = decoded.frame
        stream = self.by_server_id.get(frame.stream)
        if stream:
            self._on_response_frame(stream, decoded)
        elif not frame.stream:
            self._on_connection_frame(frame)
        elif self._is_rewriting:  # the stream is closed
            self._discard_response_frame(frame)
        else:
            self._to_client(frame.raw)

    def _on_response_frame(self, stream: Stream, decoded: DecodedFrame) -> None:
        frame = decoded.frame
        if stream.discards_response and frame.type != http2.WINDOW_UPDATE:
            self._discard_response_frame(frame)
            if not frame.ends_stream:
                self._to_server(http2.window_update(stream.server_id, frame.data_size))
        else:
            self._to_client(self._serialize(decoded, stream.id))
            if frame.type == http2.PUSH_PROMISE:
                self._open_pushed(frame.promised_stream)

        if frame.type == http2.RST_STREAM:
            self._forget(stream)
        elif frame.ends_stream:
            stream.response_ended = True
            self._forget_if_ended(stream)

    def _open_pushed(self, stream_id: int) -> None:
        stream = Stream(stream_id, server_id=stream_id, request_ended=True)
        self.by_client_id[stream_id] = stream
        self.by_server_id[stream_id] = stream

    def _discard_response_frame(self, frame: http2.Frame) -> None:
        self._to_server(http2.window_update(0, frame.data_size))
        if frame.type == http2.PUSH_PROMISE:
            self._to_server(http2.reset(frame.promised_stream, http2.CANCEL))

    def _on_connection_frame(self, frame: http2.Frame) -> None:
        if frame.type == http2.WINDOW_UPDATE:
            self._on_credit(frame.first_number)
            return

        self._to_client(frame.raw)
        if frame.type == http2.GOAWAY:
            self._highest_accepted_id = frame.first_number
            for stream in list(self.by_server_id.values()):
                if self._is_ignored(stream):
                    self.reset(stream, http2.REFUSED_STREAM)

    def _on_credit(self, credit: int) -> None:
        kept = min(credit, self._advanced_credit)
        self._advanced_credit -= kept
        self._to_client(http2.window_update(0, credit - kept))

        self._window += credit
        for stream in list(self.by_server_id.values()):
            self._forward_pending(stream)

    def _serialize(self, decoded: DecodedFrame, stream_id: int) -> bytes:
        """Returns a frame of either peer as the other one can read it."""
        frame = decoded.frame
        if not self._is_rewriting:
            return frame.raw
        if frame.has_header_block:
            return frame.with_header_block(headers.encode(decoded.headers), stream_id).raw
        return frame.with_stream(stream_id).raw
