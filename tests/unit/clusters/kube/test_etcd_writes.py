"""`Etcd.write_each`, against a server on a socket that answers only once it has all requests."""

from __future__ import annotations

import json
import re
import socket
from concurrent.futures import ThreadPoolExecutor

import psutil
import pytest

from pytest_k8sha.clusters.kube.etcd import Etcd, EtcdAccess
from pytest_k8sha.core import files
from pytest_k8sha.core.errors import ApiError, ImpactRefused, TransportError
from pytest_k8sha.core.model import Impact

OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}"
FULL = b'HTTP/1.1 429 Too Many Requests\r\nTransfer-Encoding: chunked\r\n\r\n12\r\n{"message":"full"}\r\n0\r\n\r\n'
WRITES = [{"key": key} for key in "abc"]


def write(folder, responses):
    """Returns the bodies that the server received."""

    def serve():
        with server.accept()[0] as connection:
            received = b""
            while received.count(b"}") < len(WRITES) and (part := connection.recv(4096)):
                received += part
            connection.sendall(b"".join(responses))
        return [json.loads(body) for body in re.findall(rb"\{.*?\}", received)]

    etcd = Etcd(EtcdAccess((f"unix://{folder}/etcd",)), Impact.DISRUPT)
    with socket.socket(socket.AF_UNIX) as server, files.socket_address(folder / "etcd") as address:
        server.bind(address)
        server.listen()
        server.settimeout(30)
        with ThreadPoolExecutor() as pool, etcd.keep_alive(0, timeout=30):
            bodies = pool.submit(serve)
            etcd.write_each(0, "/v3/kv/txn", WRITES)
            return bodies.result()


def test_writes_are_sent_in_order_before_the_first_response(tmp_path):
    assert write(tmp_path, [OK, OK, OK]) == WRITES


def test_a_rejected_write_among_accepted_ones_is_raised(tmp_path):
    with pytest.raises(ApiError, match="full"):
        write(tmp_path, [OK, FULL, OK])


def test_a_write_without_a_response_is_raised(tmp_path):
    with pytest.raises(TransportError):
        write(tmp_path, [OK, OK])


def test_the_socket_is_closed_after_an_error(tmp_path):
    """The error refers to the frames of the write, so its socket must not wait for them to be collected."""
    before = psutil.Process().num_fds()
    with pytest.raises(ApiError) as raised:
        write(tmp_path, [OK, FULL, OK])

    assert raised.value.__traceback__
    assert psutil.Process().num_fds() <= before


def test_nothing_is_written_below_the_impact_disrupt(tmp_path):
    with pytest.raises(ImpactRefused):
        Etcd(EtcdAccess((f"unix://{tmp_path}/etcd",)), Impact.OBSERVE).write_each(
            0, "/v3/kv/txn", WRITES
        )
