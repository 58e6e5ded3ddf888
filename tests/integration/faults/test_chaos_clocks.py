"""The clock of a pod is read from its own answers, through a real API server; the pod is a server of this machine."""

from __future__ import annotations

import re
import socket
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from ipaddress import ip_address
from pathlib import Path
from typing import Any

import psutil
import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Run, nonce
from pytest_k8sha.experiments.faults.chaos_mesh import effects
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import EmbeddedExperiment
from tests.beside import served
from tests.conftest import KeptCluster


class Server(ThreadingHTTPServer):
    """Answers every request, with a clock that is wrong by ``offset`` seconds; or tells no time at all."""

    offset: float | None = 0.0

    class Handler(BaseHTTPRequestHandler):
        server: Server

        def do_GET(self) -> None:
            self.send_response_only(404)  # any answer of the pod has the time on it
            if self.server.offset is not None:
                self.send_header("Date", self.date_time_string(clock.epoch() + self.server.offset))
            self.send_header("Content-Length", "0")
            self.end_headers()

        def log_message(self, *_: object) -> None: ...

    def __init__(self) -> None:
        super().__init__(("", 0), self.Handler)


@pytest.fixture
def server() -> Iterator[Server]:
    with served(Server()) as made:
        yield made


def address() -> str:
    """This machine's own: an API server asks no pod on a loopback address."""
    ports = [
        port
        for found in psutil.net_if_addrs().values()
        for port in found
        if port.family == socket.AF_INET
    ]
    return next(port.address for port in ports if not ip_address(port.address).is_loopback)


def pod(cluster: Cluster, port: int) -> dict[str, Any]:
    """A pod that no node runs, and that is said to have this machine's address."""
    container = {"name": "main", "image": "none", "ports": [{"containerPort": port}]}
    body = {
        "metadata": {"name": nonce("clock")},
        "spec": {"schedulerName": "nobody", "containers": [container]},
    }
    made = cluster.resource("v1", "Pod").create(body, "default")
    path = f"/api/v1/namespaces/default/pods/{made['metadata']['name']}/status"
    status = {"phase": "Running", "podIP": address(), "podIPs": [{"ip": address()}]}
    found: dict[str, Any] = cluster.client.request(
        "PATCH", path, body={"status": status}, content_type="application/merge-patch+json"
    )
    return found


def test_a_wrong_clock_is_reported_by_the_server_itself(
    local_cluster: KeptCluster, tmp_path: Path, server: Server
) -> None:
    """An hour back is felt, ten minutes are another fault, the right time is none, and no time is no proof."""
    run = Run(id=nonce("run"), owner="tests", expires=0)
    cluster = Cluster(local_cluster.state, Registry().get("local"), run=run, private=tmp_path)
    made = pod(cluster, server.server_port)
    try:
        clock = effects.meter(
            cluster, EmbeddedExperiment("TimeChaos", {"timeOffset": "-1h"}), [made]
        )
        assert clock is not None
        clock.before()
        assert clock.look().holds is False
        cut = effects.meter(
            cluster, EmbeddedExperiment("NetworkChaos", {"action": "partition"}), [made]
        )
        assert cut is not None
        cut.before()  # a pod that has no such page has answered
        assert cut.look().holds is False
        server.offset = -3600
        seen = clock.look()
        assert seen.holds
        # The header counts whole seconds.
        assert re.fullmatch(
            f"the clock of default/{made['metadata']['name']} moved by -(3599|3600|3601) s",
            seen.seen,
        )
        server.offset = -600
        assert clock.look().holds is False
        server.offset = None  # then the API server puts the time on it, and its own clock is right
        assert clock.look().holds is False
    finally:
        cluster.resource("v1", "Pod").delete(made["metadata"]["name"], "default", grace=0)
