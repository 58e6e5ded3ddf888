"""The example service brings its peer up to date, also when its own store fails in the middle of it."""

from __future__ import annotations

import json
import os
import signal
import sys
import threading
from base64 import b64encode
from contextlib import ExitStack, suppress
from dataclasses import asdict
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.clusters.providers.local import ports
from pytest_k8sha.clusters.providers.local.certs import Authority
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, TransportError
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.experiments.failover.http_server import Request, Response, Server
from pytest_k8sha.systems.haproxy.example.service import Service
from pytest_k8sha.systems.haproxy.example.settings import Settings
from tests.beside import served, soon
from tests.unit.systems.haproxy.test_arbiter import serving


class Memory(dict[str, str]):
    """What a shelf does, without a cluster; ``broken`` is how often its list fails."""

    broken = 0

    def put(self, name: str, text: str) -> None:
        if self.setdefault(name, text) != text:
            raise ApiError(409, method="POST", path=name)

    def drop(self, name: str) -> None:
        del self[name]

    def all(self) -> dict[str, str]:
        if self.broken:
            self.broken -= 1
            raise TransportError("timeout", method="GET", path="/", cause="a test")
        return dict(self)


class Pair:
    """East, which may write, and its peer west. ``held`` keeps copies from arriving while it is not set, and ``late``
    what east tells the arbiter of a peer that lacks nothing."""

    def __init__(self, stack: ExitStack, timeout: float = 10.0) -> None:
        self._stack, self.heard, self.held = stack, list[str](), threading.Event()
        self.held.set()
        self.together: threading.Barrier | None = None
        self.late: threading.Event | None = None
        self.arbiter = serving(clock.now(), lease=60)
        url = self._serve(self._arbiter)
        self.west, self.theirs = self._member("west", url, {}, timeout)
        self.east, self.ours = self._member(
            "east", url, {"west": self._serve(self._copies)}, timeout
        )
        assert self.east.right.renew()

    def _arbiter(self, asked: Request) -> Response:
        self.heard.append(asked.body.decode())
        if self.late and '"level": ["west"]' in self.heard[-1]:
            assert self.late.wait(10)
        said = json.loads(asked.body)
        given = self.arbiter.grant(
            said["member"], said["term"], said["level"], clock.now(), said["word"]
        )
        message = {"seconds": 60, "term": self.arbiter.memory.term, "word": self.arbiter.word}
        return Response(200 if given else 409, message)

    def _copies(self, asked: Request) -> Response:
        assert asked.method == "GET" or self.held.wait(10)
        if self.together and asked.body == b"last":
            self.together.wait()
        return self.west.answer(asked)

    def _serve(self, answer: Any) -> str:
        server = self._stack.enter_context(served(Server("127.0.0.1:0", answer, threads=12)))
        return f"http://127.0.0.1:{server.server_port}"

    @staticmethod
    def _member(
        name: str, arbiter: str, peers: dict[str, str], timeout: float
    ) -> tuple[Service, Any]:
        shelf: Any = Memory()
        return Service(
            Settings(name, "", "", "", "", "", "", arbiter, peers, "secret", timeout), shelf
        ), shelf


def test_it_begins_anew() -> None:
    """A peer that was away lacks a record. The first try breaks off, the second one sends it and tells the arbiter."""
    with ExitStack() as stack:
        pair = Pair(stack)
        assert pair.east.write("book-1", "alone")
        pair.ours.broken = 1
        with pytest.raises(TransportError):
            pair.east.catch_up()
        assert pair.theirs == {}
        pair.east.catch_up()
        assert pair.theirs == {"book-1": "alone"}
        assert '"level": ["west"]' in pair.heard[-1]
        assert pair.east.write("book-2", "copied")
        assert pair.theirs["book-2"] == "copied"


def test_a_record_of_the_same_name_may_be_another_one() -> None:
    """What the peer has of a writer that was not acknowledged makes way for what was."""
    with ExitStack() as stack:
        pair = Pair(stack)
        pair.theirs |= {"book-1": "never acknowledged", "book-2": "alike", "book-3": "nobody's"}
        assert pair.east.write("book-1", "true")
        assert pair.east.write("book-2", "alike")
        pair.east.catch_up()
        assert pair.theirs == {"book-1": "true", "book-2": "alike"}


def test_users_do_not_wait_for_a_peer_that_is_brought_up_to_date() -> None:
    """While the peer takes nothing writes are acknowledged, and they are all there when it has caught up."""
    with ExitStack() as stack:
        pair = Pair(stack)
        assert pair.east.write("book-0", "before")
        pair.held.clear()
        work = threading.Thread(target=pair.east.catch_up)
        work.start()
        wanted = {f"book-{number}": "meanwhile" for number in range(1, 21)}
        assert all(pair.east.write(name, text) for name, text in wanted.items())
        assert pair.theirs == {}
        assert '"level": ["west"]' not in "".join(pair.heard)
        pair.held.set()
        work.join(10)
        assert pair.theirs == {"book-0": "before", **wanted}
        assert '"level": ["west"]' in pair.heard[-1]


def test_a_message_that_comes_late_is_not_believed() -> None:
    """East says that west lacks nothing, and gives that request up. West misses a copy, and the arbiter hears so; then
    the old request arrives."""
    with ExitStack() as stack:
        pair = Pair(stack, timeout=0.4)
        pair.east.catch_up()
        assert pair.east.right.renew()
        assert pair.arbiter.memory.level == ["west"]
        pair.late = threading.Event()
        assert not pair.east.right.renew()
        pair.held.clear()
        assert pair.east.write("book-1", "alone")
        assert pair.arbiter.memory.level == []
        word = pair.arbiter.word
        pair.late.set()
        soon(lambda: pair.arbiter.word != word, "the old request arrives")
        assert pair.arbiter.memory.level == []
        pair.held.set()


def test_the_last_records_are_on_their_way_together() -> None:
    """While no member may write, the peer gets everything at the same time: it takes none before it has been sent
    all."""
    with ExitStack() as stack:
        pair = Pair(stack)
        pair.held.clear()
        assert pair.east.write("book-0", "before")
        work = threading.Thread(target=pair.east.catch_up)
        work.start()
        names = [f"book-{number}" for number in range(1, 5)]
        assert all(pair.east.write(name, "last") for name in names)
        pair.together = threading.Barrier(len(names), timeout=5)
        pair.held.set()
        work.join(10)
        assert not pair.together.broken
        assert pair.theirs.keys() == {"book-0", *names}


def test_a_peer_that_falls_behind_costs_users_one_wait() -> None:
    """The arbiter hears that it lacks something before the write is acknowledged, and it is left alone for a while."""
    with ExitStack() as stack:
        pair = Pair(stack, timeout=0.4)
        pair.east.catch_up()
        pair.held.clear()
        assert pair.east.write("book-1", "slow")
        assert '"level": []' in pair.heard[-1]
        asked = len(pair.heard)
        pair.east.catch_up()
        assert pair.east.write("book-2", "at once")
        assert len(pair.heard) == asked
        pair.held.set()


def test_no_key_is_left_behind(tmp_path: Path) -> None:
    """The process writes its credentials into the run's private folder, which goes with the run, and nowhere else: when
    it is killed, no key is left outside of the journal."""
    private, elsewhere = tmp_path / "private", tmp_path / "elsewhere"
    private.mkdir()
    elsewhere.mkdir()
    pair = Authority.create("test").issue("client")
    inline = {"client-certificate-data": pair.cert, "client-key-data": pair.key}
    user = {field: b64encode(text.encode()).decode() for field, text in inline.items()}
    config = {
        "clusters": [{"name": "c", "cluster": {"server": "https://127.0.0.1:1"}}],
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "users": [{"name": "u", "user": user}],
    }
    (tmp_path / "config").write_text(json.dumps(config))
    hold = ports.reserve(tmp_path / "ports", 1)
    at = f"127.0.0.1:{hold.ports[0]}"
    settings = Settings(
        "east",
        at,
        str(tmp_path / "config"),
        "c",
        str(private),
        "books",
        "r",
        "http://127.0.0.1:1",
        {},
        "secret",
        1.0,
    )
    file, log = tmp_path / "east.json", tmp_path / "log"
    file.write_text(json.dumps(asdict(settings)))
    argv = [sys.executable, "-m", "pytest_k8sha.systems.haproxy.example.service", str(file)]
    program = processes.start(
        argv, log=log, env={**os.environ, "TMPDIR": str(elsewhere)}, die_with_parent=True
    )

    def asked() -> bool:
        with suppress(OSError):
            # Its cluster is not there.
            return http_request.ask("GET", f"http://{at}/health", timeout=5).status == 503
        return False

    try:
        soon(asked, "it has tried to reach its cluster")
    finally:
        program.signal(signal.SIGKILL)
        program.wait(10)
        hold.release()
    assert any(pair.key in one.read_text() for one in private.iterdir()), log.read_text()
    assert [*elsewhere.iterdir()] == []
