"""The ledger over HTTP, on a service in a process of its own that is killed and restored from a copy of its data."""

from __future__ import annotations

import json
import shutil
import signal
import socket
import sys
import threading
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.experiments.failover.http_server import Response, Server
from pytest_k8sha.experiments.probes import thresholds
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
from pytest_k8sha.experiments.writes.data_loss.stores import HttpStore
from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter
from pytest_k8sha.experiments.writes.data_loss.writes import Record, WriteOutcome
from tests.beside import meanwhile, served, soon

SERVICE = """
import json, sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
place, port = Path(sys.argv[1]), int(sys.argv[2])
class Service(BaseHTTPRequestHandler):
    def answer(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
    def do_PUT(self):
        content = self.rfile.read(int(self.headers["Content-Length"]))
        part = place / f".{self.path.rpartition('/')[2]}"
        part.write_bytes(content)
        part.rename(place / part.name[1:])
        self.answer(204)
    def do_GET(self):
        self.answer(200, json.dumps({p.name: p.read_text() for p in place.iterdir() if p.name[0] != "."}).encode())
    def log_message(self, *args):
        pass
server = ThreadingHTTPServer(("127.0.0.1", port), Service)
Path(sys.argv[3]).write_text(str(server.server_port))
server.serve_forever()
"""


def started(folder: Path, port: int = 0) -> tuple[processes.Program, int]:
    """The service on ``data`` of the folder; its process and port."""
    port_file = folder / "port"
    port_file.unlink(missing_ok=True)
    argv = [sys.executable, "-c", SERVICE, folder / "data", str(port), port_file]
    program = processes.start(argv, log=folder / "log", die_with_parent=True)
    soon(lambda: port_file.exists() and port_file.read_text(), "the service listens")
    return program, int(port_file.read_text())


def test_a_service_is_killed_and_restored_from_a_copy(tmp_path: Path) -> None:
    """What was written after the copy is lost and nothing else; the RPO holds the moment of the copy. Writes to a
    service that is down are no loss."""
    data = tmp_path / "data"
    data.mkdir()
    program, port = started(tmp_path)
    store = HttpStore(f"http://127.0.0.1:{port}")
    ledger = Ledger.open(tmp_path / "ledger.jsonl")

    def count(word: WriteOutcome) -> int:
        return sum(attempt.outcome is word for attempt in list(ledger.attempts.values()))

    try:
        with LedgerWriter(ledger, store, rate=100):
            soon(lambda: count(WriteOutcome.OK) >= 20, "writes before the copy")
            copied = [clock.now()]
            shutil.copytree(data, tmp_path / "copy", ignore=shutil.ignore_patterns(".*"))
            copied.append(clock.now())
            wanted = len(ledger.attempts) + 20  # one that was on its way may be in the copy
            soon(lambda: count(WriteOutcome.OK) >= wanted, "writes after the copy")
            killed = [clock.now()]
            program.signal(signal.SIGKILL)
            program.wait(10)
            killed.append(clock.now())
            soon(lambda: count(WriteOutcome.FAIL) >= 5, "writes that are refused")
        shutil.rmtree(data)
        (tmp_path / "copy").rename(data)
        program, _ = started(tmp_path, port)
        inject = Interval(*killed)
        found = ledger.compare(store.read(), inject=inject)
    finally:
        program.end(1.0)
        ledger.close()
    assert len(found.lost) >= 20
    assert not found.altered, str(found)
    # The copy is no point in time: the data end somewhere while it was made.
    rpo = found.rpo(inject)
    assert rpo.lo <= inject.hi - copied[0]
    assert rpo.hi >= inject.lo - copied[1]
    for most, verdict in ((rpo.hi, Verdict.PASSED), (rpo.lo / 2, Verdict.FAILED)):
        assert thresholds.verdict(rpo, most) is verdict


@pytest.mark.parametrize(
    ("body", "found"),
    [
        ({"1": "YQ=="}, [Record(1, b"a")]),
        (
            [[1, "YQ=="], ["1", "YQ=="], ["x", "YQ=="]],
            [Record(1, b"a"), Record(1, b"a"), Record(None, b"a")],
        ),
        ([], []),
        ([1], None),
        ([[1, 2, 3]], None),
        ("no", None),
        (None, None),
    ],
)
def test_a_list_shows_what_is_there_twice(body: Any, found: list[Record] | None) -> None:
    """An object cannot: its keys are there once. Anything else is no answer."""
    with served(Server("127.0.0.1:0", lambda _: Response(body=json.dumps(body)))) as server:
        store = HttpStore(f"http://127.0.0.1:{server.server_port}")
        if found is None:
            with pytest.raises(Inconclusive, match="without the payloads by number"):
                store.read()
        else:
            assert store.read() == found


@pytest.mark.parametrize("start", [b"HTTP/1.1 200 OK\r\nX-Long: ", b"HTTP/1.1 200 OK\r\n\r\n"])
def test_an_answer_that_trickles_in_is_late(start: bytes) -> None:
    """Each byte of it is in time, and there is no end of them: neither of its head nor of its body."""

    def trickle(over: threading.Event) -> None:
        link, _ = listener.accept()
        with link, suppress(OSError):
            link.recv(65536)
            link.sendall(start)
            while not over.wait(0.05):
                link.sendall(b"x")

    with socket.create_server(("127.0.0.1", 0)) as listener, meanwhile(trickle):
        began = clock.now()
        with pytest.raises(TimeoutError):
            http_request.ask("GET", f"http://127.0.0.1:{listener.getsockname()[1]}/", timeout=0.2)
        assert clock.now() - began < 5


def test_what_is_asked_is_as_it_was_meant() -> None:
    """Host, query and body arrive; an answer without a length is read to its end."""

    def answer(over: threading.Event) -> None:
        link, _ = listener.accept()
        with link:
            while b"payload" not in heard:
                heard.extend(link.recv(65536))
            link.sendall(b"HTTP/1.0 404 Not Found\r\nX-Member: east\r\n\r\nno such")
            link.sendall(b" record")

    heard = bytearray()
    with socket.create_server(("127.0.0.1", 0)) as listener, meanwhile(answer):
        place = f"127.0.0.1:{listener.getsockname()[1]}"
        reply = http_request.ask(
            "PUT",
            f"http://me:word@{place}/book?to=1",
            b"payload",
            timeout=10,
            headers={"X-Term": "7"},
        )
    assert (reply.status, reply.headers["x-member"], reply.text) == (404, "east", "no such record")
    head = heard.decode().splitlines()
    assert head[0] == "PUT /book?to=1 HTTP/1.1"
    assert {f"Host: {place}", "X-Term: 7", "Content-Length: 7"} <= {*head}
