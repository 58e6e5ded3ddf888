"""Effects as they are really measured: by requests to a server that answers as an API server does for a pod, and for a
kubelet."""

from __future__ import annotations

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.experiments.faults.chaos_mesh import effects
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import EmbeddedExperiment
from pytest_k8sha.experiments.faults.effects import before_after
from pytest_k8sha.experiments.faults.effects.before_after import Effect, Proxied
from tests.beside import served
from tests.unit.clusters.kube.test_client import client

POD = {
    "metadata": {"name": "web-0", "namespace": "shop", "uid": "1"},
    "spec": {"nodeName": "a", "containers": [{"name": "web", "ports": [{"containerPort": 80}]}]},
}
SHORT = 0.1
"""Seconds after which a pod is silent here."""

LATE = 0.15
"""Seconds that a late answer takes."""

REFUSALS = {
    "unreached": (503, "error trying to reach service: dial tcp 10.0.0.7:80: i/o timeout"),
    "refused": (
        503,
        "error trying to reach service: dial tcp 10.0.0.7:80: connect: connection refused",
    ),
    "forbidden": (403, 'pods "web-0" is forbidden: User "x" cannot get resource "pods/proxy"'),
}
"""What the API server itself says where it could not ask the pod."""


class Server(ThreadingHTTPServer):
    """``does`` says how the pod answers, ``memory`` what it uses; None where its kubelet knows nothing of it."""

    does = "well"
    memory: int | None = 100_000_000

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.over = threading.Event()


class Handler(BaseHTTPRequestHandler):
    server: Server

    def do_GET(self) -> None:
        does = self.server.does
        if self.path.endswith("/stats/summary"):
            used = {"podRef": {"uid": "1"}, "memory": {"workingSetBytes": self.server.memory}}
            self.answer(200, {"pods": [used] if self.server.memory else []})
        elif does == "gone" or (does == "silent" and self.path != "/version"):
            self.server.over.wait(30)
        elif self.path == "/version":
            self.answer(200, {"major": "1"})
        elif does in REFUSALS:
            code, message = REFUSALS[does]
            reason = "Forbidden" if code == 403 else "ServiceUnavailable"
            self.answer(
                code, {"kind": "Status", "reason": reason, "message": message, "code": code}
            )
        else:
            self.server.over.wait(LATE if does == "late" else 0)
            self.answer(404 if does == "no page" else 200, "hello")

    def answer(self, code: int, body: Any) -> None:
        text = (body if isinstance(body, str) else json.dumps(body)).encode()
        self.send_response(code)
        self.send_header(
            "Content-Type", "text/plain" if isinstance(body, str) else "application/json"
        )
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_: object) -> None: ...


@pytest.fixture
def server() -> Iterator[Server]:
    with served(Server()) as found:
        yield found
        found.over.set()


def cluster(server: Server, tmp_path: Path) -> Any:
    return SimpleNamespace(client=client(f"http://127.0.0.1:{server.server_port}", tmp_path))


PRESENT: dict[Effect, dict[str, bool | None]] = {
    "falls silent": {
        "silent": True,
        "unreached": True,
        "refused": False,
        "late": False,
        "gone": None,
    },
    "fails": {"silent": True, "refused": True, "no page": False, "forbidden": None, "well": False},
    "slower": {"late": True, "well": False, "silent": None},
    "answers otherwise": {"no page": True, "well": False, "refused": None},
}


@pytest.mark.parametrize(
    ("effect", "does", "is_present"),
    [
        (effect, does, is_present)
        for effect, seen in PRESENT.items()
        for does, is_present in seen.items()
    ],
)
def test_a_pod_is_asked_through_the_api_server(
    server: Server,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    effect: Effect,
    does: str,
    is_present: bool | None,
) -> None:
    """Silence, a refusal and a late answer are each felt as what they are; where the API server itself is silent, or
    did not ask, nothing is known of the pod."""
    monkeypatch.setattr(
        before_after, "RESPONSE_TIMEOUT", SHORT if does in {"silent", "gone"} else 30.0
    )
    meter = Proxied(
        cluster(server, tmp_path), [POD], effect, by=LATE / 2 if effect == "slower" else 0
    )
    meter.before()
    server.does = does
    assert meter.look().holds is is_present, meter.look().seen


@pytest.mark.parametrize(
    ("more", "is_present"), [(200_000_000, True), (100_000_000, False), (None, None)]
)
def test_memory_in_use_is_detected(
    server: Server, tmp_path: Path, more: int | None, is_present: bool | None
) -> None:
    """A stress of 256 MB counts when half of it at least is seen by the kubelet."""
    spec = {"stressors": {"memory": {"workers": 1, "size": "256MB"}}}
    meter = effects.meter(cluster(server, tmp_path), EmbeddedExperiment("StressChaos", spec), [POD])
    assert meter is not None
    meter.before()
    assert meter.look().holds is False
    server.memory = 100_000_000 + more if more else None
    assert meter.look().holds is is_present
