"""Waiting for a socket works in a process with more than 1,024 open files."""

import os
import resource
import socket
from contextlib import ExitStack, closing

import pytest

from pytest_k8sha.clusters.kube.streaming.forward import DATA
from pytest_k8sha.clusters.verbs.port_forward import PortForward
from pytest_k8sha.core.runtime import descriptors

FILE_LIMIT = 4096


@pytest.fixture(autouse=True, params=[0, 1030])
def open_files(request):
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard != resource.RLIM_INFINITY and hard < FILE_LIMIT:
        pytest.skip(f"a process may open only {hard} files")

    with ExitStack() as stack:
        resource.setrlimit(resource.RLIMIT_NOFILE, (FILE_LIMIT, hard))
        stack.callback(resource.setrlimit, resource.RLIMIT_NOFILE, (soft, hard))
        for _ in range(request.param):
            stack.callback(os.close, os.open(os.devnull, os.O_RDONLY))
        yield


class UpperCasePod:
    """Stands for the connection to a pod that responds with the request in upper case."""

    is_open = True

    def __init__(self):
        self._near, self._far = socket.socketpair()
        self.fileno = self._near.fileno

    def write(self, _, data):
        self._far.sendall(data.upper())

    def read(self, timeout):
        if not descriptors.readable([self._near], timeout):
            return []
        return [(0, DATA, self._near.recv(100))]

    def close(self):
        self._near.close()
        self._far.close()


def test_a_port_forward_relays_the_response():
    with (
        PortForward(lambda: closing(UpperCasePod())) as forward,
        socket.create_connection(("127.0.0.1", forward.port), 10) as client,
    ):
        client.sendall(b"hello")

        assert client.recv(5) == b"HELLO"


def test_only_a_socket_with_data_is_readable():
    sender, receiver = socket.socketpair()
    with sender, receiver:
        assert descriptors.readable([sender, receiver], 0.01) == []

        sender.sendall(b"x")

        assert descriptors.readable([sender, receiver], 10) == [receiver]
