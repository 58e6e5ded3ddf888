"""A probe judges the final response, and only once it is complete."""

import asyncio

import pytest

from pytest_k8sha import Target
from pytest_k8sha.clusters.kube.streaming.http_response import ResponseReader
from pytest_k8sha.experiments.probes.clients.keepalive import KeepAliveClient
from pytest_k8sha.experiments.probes.clients.protocols import HttpClient, failure
from pytest_k8sha.experiments.probes.sample import RequestOutcome

HEAD = b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n"
HINTS = b"HTTP/1.1 103 Early Hints\r\nLink: </cart.js>; rel=preload\r\n\r\n"


def result_of(client_type, response, **options):
    """Probes a server that sends the response, and closes the connection."""

    async def respond(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(response)
        writer.close()

    async def probe():
        async with await asyncio.start_server(respond, "127.0.0.1", 0) as server:
            port = server.sockets[0].getsockname()[1]
            client = client_type(Target(f"http://127.0.0.1:{port}/", **options).describe())
            try:
                result = await asyncio.wait_for(client.send("nonce"), 10)
            except OSError as error:
                result = failure(error)

        await asyncio.sleep(0)  # lets the client see the end of the connection
        return result

    return asyncio.run(probe())


@pytest.mark.parametrize("client_type", [HttpClient, KeepAliveClient])
@pytest.mark.parametrize(
    "response",
    [HINTS + HEAD + b"cart", b"HTTP/1.0 200 OK\r\n\r\ncart"],
    ids=["early-hints", "no-length"],
)
def test_a_valid_response_is_no_failure(client_type, response):
    assert result_of(client_type, response, expect="cart").outcome is RequestOutcome.OK


@pytest.mark.parametrize("client_type", [HttpClient, KeepAliveClient])
@pytest.mark.parametrize(
    "response",
    [HINTS, HEAD + b"ca", HEAD[:20], b"HTTP/1.1 200 OK\r\nSet-Cookie hunter2\r\n\r\n"],
    ids=["only-hints", "cut-body", "cut-head", "invalid-header"],
)
def test_an_incomplete_or_invalid_response_is_a_failure(client_type, response):
    result = result_of(client_type, response)

    assert result.outcome in {RequestOutcome.WRONG, RequestOutcome.RESET}
    assert "hunter2" not in result.detail


def test_a_switch_of_protocols_is_a_final_response():
    response = ResponseReader()

    response.feed(b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n\r\n")

    assert (response.is_complete, response.status) == (True, 101)


def test_a_chunked_response_ends_where_it_says():
    """Also if it holds what looks like an end, and the next response follows at once."""
    whole = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n8\r\n\r\n0\r\n\r\nx\r\n2\r\nok\r\n0\r\n\r\n"
    response = ResponseReader()

    for byte in whole[:-1]:
        response.feed(bytes([byte]))
        assert not response.has_ended
    response.feed(whole[-1:] + HEAD)

    assert (response.is_complete, response.unread) == (True, HEAD)
