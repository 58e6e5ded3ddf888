"""A broken connection to a probe pod is told apart from a bug."""

import asyncio
from unittest.mock import MagicMock

import pytest
from websocket import WebSocketConnectionClosedException

from pytest_k8sha.experiments.connections.probing.agnhost import Lane, Line
from pytest_k8sha.experiments.probes.clients.pod_client import AgentTunnel


def request_with_read_error(error):
    client = MagicMock()
    client.socket.return_value.update.side_effect = error

    with Line(client, MagicMock(), port=8080, lanes=1) as line:
        request = line.send("/echo")
        line.listen(1)
    return request


@pytest.mark.parametrize("error", [WebSocketConnectionClosedException, ConnectionResetError])
def test_a_broken_connection_fails_the_request(error):
    assert request_with_read_error(error).problem


def test_an_unexpected_error_is_raised():
    with pytest.raises(TypeError):
        request_with_read_error(TypeError)


def test_a_malformed_response_fails_the_request():
    request = Lane("/echo")

    request.take(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nxyz\r\n")

    assert request.problem


def test_a_tunnel_names_an_unexpected_error():
    async def first_trouble():
        tunnel = AgentTunnel(MagicMock(side_effect=TypeError))
        initial = tunnel.trouble
        with tunnel._wake_reader, tunnel._wake_writer:
            for _ in range(3000):
                await asyncio.sleep(0.01)
                if tunnel.trouble != initial:
                    break
        return tunnel.trouble

    assert "TypeError" in asyncio.run(first_trouble())
