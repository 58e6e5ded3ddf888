"""The streams of one HTTP/2 connection: which of them the server gets, and how their calls end."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.faults.calls.agent import headers, http2, statuses

if TYPE_CHECKING:
    from pytest_k8sha.faults.calls.agent.calls import Fault
    from pytest_k8sha.faults.calls.agent.headers import DecodedFrame


class Streams:
    """Decides what to send, and does no I/O.

    A *withheld* stream is one of which the server gets no frame at all. The server only sees that a stream id was
    skipped, which HTTP/2 allows. Forwarding the headers and then resetting the stream would not do: a request without a
    body is complete with its headers, and servers close a connection that has many resets.
    """

    def __init__(self) -> None:
        self._last_received = 0
        self._last_forwarded = 0
        self._withheld: set[int] = set()
        self._discarded: set[int] = set()
        """The streams of which the server gets no more data. They include the withheld ones."""
        self._rejected: set[int] = set()
        """The withheld streams that the proxy answers, and whose request has not ended."""
        self._deferred: dict[int, bytes] = {}
        """The proxy's responses that wait for the end of their request, by stream."""
        self._grpc: set[int] = set()
        """The open streams whose request is a gRPC call."""

    def open(self, request: DecodedFrame) -> bool:
        """Returns whether this frame of the client starts a request, and if so, notes its protocol."""
        frame = request.frame
        # Trailers are HEADERS frames too, on a stream that is already open.
        if frame.type != http2.HEADERS or frame.stream <= self._last_received:
            return False

        self._last_received = frame.stream
        if statuses.is_grpc(request.header("content-type")):
            self._grpc.add(frame.stream)
        return True

    def close(self, stream: int) -> None:
        self._grpc.discard(stream)

    def discard(self, stream: int) -> None:
        """Keeps the rest of a request from the server, or all of it if its headers have not been forwarded yet."""
        self._discarded.add(stream)
        is_pushed = stream % 2 == 0
        if stream > self._last_forwarded and not is_pushed:
            self._withheld.add(stream)

    def is_faultable(self, frame: http2.Frame) -> bool:
        """Returns whether a fault holds this frame back. Control frames and discarded streams do not wait."""
        return frame.type in {http2.HEADERS, http2.DATA} and frame.stream not in self._discarded

    def reject(self, request: DecodedFrame, fault: Fault) -> bytes:
        """Withholds a new request, and returns the fault's response, or nothing if `for_client` returns it later."""
        stream = request.frame.stream
        is_grpc = stream in self._grpc
        block = headers.encode(statuses.response_headers(fault, grpc=is_grpc))
        response = http2.header_frame(http2.HEADERS, http2.END_STREAM, stream, block).raw

        self._rejected.add(stream)
        self.discard(stream)
        self.close(stream)

        # curl 7.88 hangs if the response arrives during its upload. Other requests must be answered at once, because
        # their client may wait for the server before it sends more.
        is_upload = (
            request.header("content-length") and not request.header("expect") and not is_grpc
        )
        if is_upload:
            self._deferred[stream] = response
            return b""
        return response

    def for_server(self, decoded: DecodedFrame) -> bytes:
        """Returns what the server gets for a frame of the client, which may be nothing."""
        frame = decoded.frame
        # Even RST_STREAM or WINDOW_UPDATE would be a connection error on a stream that the server has not seen.
        if frame.stream in self._withheld:
            return b""
        if frame.stream in self._discarded and frame.type in {http2.HEADERS, http2.DATA}:
            return b""

        if frame.type == http2.HEADERS:
            self._last_forwarded = max(self._last_forwarded, frame.stream)
        return self.serialize(decoded)

    def for_client(self, frame: http2.Frame) -> bytes:
        """Returns the proxy's own reply to a frame of the client: flow-control credit, or a deferred response."""
        stream = frame.stream
        if stream not in self._discarded:
            return b""

        reply = b""
        if frame.type == http2.DATA and frame.length:
            reply += http2.window_update(0, frame.length)
            # Credit for the stream itself lets the client send the rest of the body.
            if stream in self._rejected and not frame.ends_stream:
                reply += http2.window_update(stream, frame.length)

        if frame.ends_stream or frame.type == http2.RST_STREAM:
            self._rejected.discard(stream)
            response = self._deferred.pop(stream, b"")
            if frame.ends_stream:
                reply += response
        return reply

    def serialize(self, decoded: DecodedFrame) -> bytes:
        """Returns a frame of either peer as the other one can decode it."""
        frame = decoded.frame
        # Once a header block was dropped or added, the dynamic tables of the client and the server differ for good.
        if frame.has_header_block and self._discarded:
            return frame.with_header_block(headers.encode(decoded.headers)).raw
        return frame.raw

    def outcome(self, response: DecodedFrame) -> str:
        """Returns what a frame of the server says about the outcome of its call, or an empty string."""
        frame = response.frame
        if frame.type == http2.RST_STREAM:
            return "error"

        if frame.stream in self._grpc:
            return _grpc_outcome(response)

        status = response.header(":status")
        # 1xx is not final.
        if frame.type == http2.HEADERS and status.isdecimal() and int(status) >= 200:
            return statuses.http_outcome(int(status))
        return ""


def _grpc_outcome(response: DecodedFrame) -> str:
    if response.frame.ends_stream:
        return statuses.grpc_outcome(response.header("grpc-status"))

    # A subscription has no status until it ends, so its first message counts as the answer.
    if response.frame.type == http2.DATA:
        return "answered"
    return ""
