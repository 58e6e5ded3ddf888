"""Mechanisms of third parties: what they say is believed as little as can be."""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import dns.message
import dns.rcode
import dns.rrset
import dns.tsigkeyring
import dns.update
import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ImpactRefused, UsageError
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.disaster_recovery.failover.http_server import Request, Response, Server
from pytest_k8sha.disaster_recovery.failover.mechanisms.base import (
    Guarded,
    MechanismFailed,
    Pointed,
    Status,
    SwitchRefused,
    status_of,
)
from pytest_k8sha.disaster_recovery.failover.mechanisms.commands import Ordered, perform
from pytest_k8sha.disaster_recovery.failover.mechanisms.factory import DnsUpdate
from pytest_k8sha.disaster_recovery.failover.plan import Orders, Records
from tests.beside import served, soon

NAMES = ["east", "west"]


def ordered(folder: Path, **orders: Any) -> Ordered:
    given = {
        "status": ["cat", "active"],
        "switch": ["true"],
        "drain": ["true"],
        "failback": ["true"],
        **orders,
    }
    return Ordered(Orders.model_validate(given), NAMES, folder)


def test_programs_receive_the_member(tmp_path: Path) -> None:
    """In the folder of the plan; the status is a name, or JSON."""
    how = ordered(
        tmp_path,
        switch=["sh", "-c", "echo ${to} > active"],
        drain=["sh", "-c", "echo not-${member} > said"],
    )
    how.switch("west")
    assert how.status() == Status("west")
    how.drain("west")
    assert (tmp_path / "said").read_text() == "not-west\n"
    (tmp_path / "active").write_text('{"active": "east", "ready": false, "said": "alone"}')
    assert how.status() == Status("east", ready=False, said="alone")


def test_a_program_that_says_no_is_not_one_that_fails(tmp_path: Path) -> None:
    """An exit code is a refusal; to be missing, to hang and to print nonsense are failures."""
    with pytest.raises(SwitchRefused, match="too late"):
        ordered(tmp_path, switch=["sh", "-c", "echo too late >&2; exit 3"]).switch("west")
    with pytest.raises(MechanismFailed, match="could not be started"):
        ordered(tmp_path, switch=["./gone"]).switch("west")
    began = clock.now()
    with pytest.raises(MechanismFailed, match=r"did not end within 0\.2 s"):
        ordered(tmp_path, switch=["sleep", "30"], timeout=0.2).switch("west")
    assert clock.now() - began < 20
    for nonsense in ("<html>", "", "north", "[]", '{"active": null}'):
        (tmp_path / "active").write_text(nonsense)
        with pytest.raises(MechanismFailed, match="names no member"):
            ordered(tmp_path).status()
    (tmp_path / "active").unlink()
    with pytest.raises(MechanismFailed, match="No such file"):
        ordered(tmp_path).status()


def test_what_a_plan_gives_its_programs_is_not_reported(tmp_path: Path) -> None:
    """A password among the arguments, or a token in the query, would be in the record, and look like neither."""
    answers = {
        "/busy": Response(503, "later"),
        "/sick": Response(409, "no"),
        "/status": Response(200, "nobody"),
    }
    with served(Server("127.0.0.1:0", lambda asked: answers[asked.path])) as server:
        url = f"http://127.0.0.1:{server.server_port}"
        for action in (
            ["sh", "-c", "sleep 30", "-u", "ops:hunter2"],
            [f"{url}/busy?token=hunter2"],
            [f"{url}/sick?token=hunter2"],
            ["http://127.0.0.1:9/gone?token=hunter2"],
        ):
            with pytest.raises((MechanismFailed, SwitchRefused)) as caught:
                perform(action, timeout=0.5)
            assert "hunter2" not in str(caught.value)
        with pytest.raises(MechanismFailed, match=f"{url}/status names no member"):
            ordered(tmp_path, status=f"{url}/status?token=hunter2").status()


def test_what_was_given_up_does_not_happen_later(tmp_path: Path) -> None:
    """A shell that is killed leaves what it had started, which would cut a network when it has long been given back."""
    script = "sh -c 'echo $$ > part; mv part number; sleep 60; touch cut'; true"
    for timeout in (0.2, 2.0, 20.0):  # a busy machine takes a while to start two shells
        with pytest.raises(MechanismFailed, match=f"did not end within {timeout:g} s"):
            perform(["sh", "-c", script], timeout=timeout, folder=tmp_path)
        if (tmp_path / "number").exists():
            break
    number = int((tmp_path / "number").read_text())
    soon(lambda: ProcessId.of(number) is None, "the inner shell has ended")


@pytest.fixture
def balancer() -> Iterator[tuple[str, list[str]]]:
    """An HTTP mechanism that refuses west, and breaks for others."""
    heard: list[str] = []

    def answer(asked: Request) -> Response:
        heard.append(f"{asked.method} {asked.path} {asked.query.get('to', '')}".strip())
        return Response({"west": 409, "": 200}.get(asked.query.get("to", ""), 500), "east")

    with served(Server("127.0.0.1:0", answer)) as server:
        yield f"http://127.0.0.1:{server.server_port}", heard


def test_calls(tmp_path: Path, balancer: tuple[str, list[str]]) -> None:
    """The status is asked by GET, orders are POSTed; 4xx is a refusal, 5xx and silence are failures."""
    url, heard = balancer
    how = ordered(
        tmp_path, status=f"{url}/who", switch=f"{url}/switch?to=${{to}}", failback=f"{url}/back"
    )
    assert how.status() == Status("east")
    how.failback()
    with pytest.raises(SwitchRefused, match="409: east"):
        how.switch("west")
    with pytest.raises(MechanismFailed, match="500"):
        how.switch("east")
    assert heard == ["GET /who", "POST /back", "POST /switch west", "POST /switch east"]
    with pytest.raises(MechanismFailed, match="got no answer"):
        ordered(tmp_path, switch="http://127.0.0.1:1/").switch("west")


def test_no_order_above_the_ceiling(tmp_path: Path) -> None:
    """A switch moves users: below *disrupt* nothing is ordered. The active member may be asked."""
    how = ordered(tmp_path, status=["echo", "east"], switch=["touch", "ordered"])
    clusters: Any = {
        "east": SimpleNamespace(ceiling=Impact.DISRUPT),
        "west": SimpleNamespace(ceiling=Impact.EXERCISE),
    }
    guarded = Guarded(how, clusters)
    assert guarded.status() == Status("east")
    for order in (lambda: guarded.switch("west"), lambda: guarded.drain("east"), guarded.failback):
        with pytest.raises(
            ImpactRefused, match="above the ceiling of west; the command was not sent"
        ):
            order()
    assert not (tmp_path / "ordered").exists()


class Sign(Pointed):
    """Names the serving member, and keeps whom it was told to name."""

    def __init__(self, names: list[str], active: str) -> None:
        super().__init__(names)
        self.history = [active]

    def status(self) -> Status:
        return Status(self.history[-1])

    def switch(self, to: str) -> None:
        self.history.append(to)


def test_a_drained_standby_moves_no_user() -> None:
    """Users are with the second of three; the first takes over only when that one is drained."""
    sign = Sign(["a", "b", "c"], "b")
    sign.drain("c")
    assert sign.history == ["b"]
    sign.drain("b")
    assert sign.history == ["b", "a"]


def test_a_status_is_a_name_or_json() -> None:
    """Whatever stands around it."""
    assert status_of(' "west"\n', NAMES, "it") == Status("west")


def test_dns(tmp_path: Path) -> None:
    """The record is changed by a signed update, and read back; a server that refuses or is gone is told apart."""
    secret = "c2VjcmV0IG9mIHRoZSB0ZXN0"
    ring = dns.tsigkeyring.from_text({"mover": secret})
    record = {"shop.example.": "192.0.2.1"}
    listener = socket.create_server(("127.0.0.1", 0))

    def serve() -> None:
        while True:
            try:
                link, _ = listener.accept()
            except OSError:
                return
            with link:
                wire = link.recv(2, socket.MSG_WAITALL)
                data = link.recv(int.from_bytes(wire, "big"), socket.MSG_WAITALL)
                asked = dns.message.from_wire(data, keyring=ring)
                answer = dns.message.make_response(asked)
                if isinstance(asked, dns.update.UpdateMessage):
                    if asked.had_tsig:
                        [new] = [
                            item
                            for change in asked.update
                            for item in change
                            if change.rdclass == 1
                        ]
                        record["shop.example."] = str(new)
                    else:
                        answer.set_rcode(dns.rcode.REFUSED)
                else:
                    address = record["shop.example."]
                    answer.answer.append(
                        dns.rrset.from_text("shop.example.", 30, "IN", "A", address)
                    )
                data = answer.to_wire()
                link.sendall(len(data).to_bytes(2, "big") + data)

    thread = threading.Thread(target=serve, daemon=True)
    thread.start()
    (tmp_path / "key").write_text(secret)
    keys = Records(
        server=f"localhost:{listener.getsockname()[1]}",  # as people write it: by its name
        zone="example",
        name="shop",
        addresses={"east": "192.0.2.1", "west": "192.0.2.2"},
        key="mover",
        secret=Path("key"),
    )
    how = DnsUpdate(keys, NAMES, tmp_path)
    assert how.status() == Status("east")
    how.drain("east")
    assert (how.status(), record) == (Status("west"), {"shop.example.": "192.0.2.2"})
    how.failback()
    assert how.status() == Status("east")
    with pytest.raises(SwitchRefused, match="REFUSED"):
        DnsUpdate(keys.model_copy(update={"key": ""}), NAMES, tmp_path).switch("west")
    for wrong in ({"name": "sh..op"}, {"secret": Path("wrong")}):
        (tmp_path / "wrong").write_text("c2VjcmV")
        with pytest.raises(UsageError):
            DnsUpdate(keys.model_copy(update=wrong), NAMES, tmp_path)
    record["shop.example."] = "192.0.2.9"
    with pytest.raises(MechanismFailed, match="names no member"):
        how.status()
    listener.shutdown(socket.SHUT_RDWR)
    listener.close()
    thread.join(5)
    with pytest.raises(MechanismFailed, match="no usable answer"):
        how.switch("west")
