"""The names and signatures that the proxy of calls had in bfd37659 do what they did."""

import asyncio
import socket

import hpack
import pytest

from pytest_k8sha.faults.calls.agent import connection, http2
from pytest_k8sha.faults.calls.agent.calls import Call, Caller, Fault

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")

SERVER = ("127.0.0.1", 80)


def run(coroutine):
    return asyncio.run(asyncio.wait_for(coroutine, 30))


async def stream_pair():
    return [await asyncio.open_connection(sock=end) for end in socket.socketpair()]


def test_a_connection_applies_the_faults_of_its_caller():
    caller = Caller([Fault("down", "status", [SERVER], status=503)])

    async def request():
        (reader, writer), accepted = await stream_pair()
        upstream, (_, server) = await stream_pair()

        async def connect():
            return upstream

        relay = asyncio.create_task(connection.Connection(caller, SERVER, accepted).run(connect))
        writer.write(b"GET / HTTP/1.1\r\nHost: shop\r\n\r\n")
        status_line = await reader.readline()

        writer.close()
        server.close()
        await relay
        return status_line

    assert run(request()).startswith(b"HTTP/1.1 503")
    assert [call.fault for call in caller.calls] == ["down"]


def test_a_call_is_held_until_its_hang_expires():
    caller = Caller([Fault("stuck", "hang", [SERVER], limit=0.05)])
    call = Call(SERVER)

    run(caller.hold(SERVER, {0: call}, 0.0))

    assert (call.fault, call.outcome) == ("stuck", "limit")
    assert caller.expired == {"stuck"}


def test_a_fault_applies_only_while_it_is_not_expired():
    fault = Fault("stuck", "hang", [SERVER])
    caller = Caller([fault], expired={"stuck"})
    assert caller.fault_on(SERVER) is None

    caller.expired.clear()
    assert caller.fault_on(SERVER) is fault


def test_frames_are_read_from_a_reader_and_what_was_read_before():
    cancel_stream_3 = bytes.fromhex("000004 03 00 00000003 00000008")

    async def read():
        reader = asyncio.StreamReader()
        reader.feed_data(cancel_stream_3[4:] + cancel_stream_3)
        reader.feed_eof()
        return [frame async for frame in http2.frames(reader, cancel_stream_3[:4])]

    assert run(read()) == [http2.cancel(3)] * 2


def test_a_dropped_frame_is_credited_to_the_connection():
    two_bytes = http2.Frame(bytes.fromhex("000002 00 00 00000003 abcd"))

    assert http2.window_update(two_bytes) == bytes.fromhex("000004 08 00 00000000 00000002")


def test_an_error_ends_its_stream_with_both_statuses():
    frame = http2.error(5, 503, 14)
    headers = dict(hpack.Decoder().decode(frame.header_block()))

    assert (frame.stream, frame.ends_stream) == (5, True)
    assert (headers[":status"], headers["grpc-status"]) == ("503", "14")
