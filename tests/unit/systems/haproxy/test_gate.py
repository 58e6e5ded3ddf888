"""The reference mechanism without its HAProxy: what it takes for well, whom it obeys, and what it outlives."""

from __future__ import annotations

import json
import socketserver
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.clusters.providers.local import ports
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.failover.http_server import Request, Response, Server
from pytest_k8sha.experiments.failover.mechanisms.base import MechanismFailed, Status, SwitchRefused
from pytest_k8sha.experiments.failover.mechanisms.factory import mechanism
from pytest_k8sha.experiments.failover.plan import Plan
from pytest_k8sha.systems.haproxy.controller import Gatekeeper
from tests.beside import meanwhile, served, soon


class Proxy(socketserver.StreamRequestHandler):
    """Takes every command, as the runtime API of HAProxy does."""

    def handle(self) -> None:
        self.rfile.readline()


@dataclass
class Town:
    """Two members that give the right to write back when they are told to, and the plan that tells of them."""

    plan: Plan
    folder: Path
    control: str
    sick: set[str] = field(default_factory=set)
    cached: set[str] = field(default_factory=set)
    """Members whose health is told by a cache."""
    said: list[str] = field(default_factory=list)

    def answer(self, asked: Request) -> Response:
        name = asked.path.strip("/")
        nonce = "" if name in self.cached else asked.query.get("nonce", "")
        return Response(
            503 if name in self.sick and "held" not in asked.query else 200, f"well {nonce}"
        )

    @property
    def how(self) -> Any:
        return mechanism(self.plan, self.folder)

    @contextmanager
    def gate(self) -> Iterator[None]:
        with meanwhile(Gatekeeper(self.plan, self.folder, self.folder, self.said.append).run):
            yield

    def until(self, accept: Callable[[Status], bool]) -> None:
        def status() -> Status | None:
            try:
                found: Status = self.how.status()
            except MechanismFailed:  # nobody serves yet
                return None
            return found

        eventually(
            status,
            timeout=20,
            interval=0.02,
            accept=lambda found: found is not None and accept(found),
        )

    def ask(self, path: str, body: Any = None, word: str = "open") -> http_request.Reply:
        headers = {"Authorization": f"Bearer {word}"} if word else {}
        data = json.dumps(body).encode()
        return http_request.ask(
            "POST", f"http://{self.control}{path}", data, timeout=10, headers=headers
        )

    def serve(self, name: str, term: int) -> None:
        """The member asks for the right to write, and says that the others have everything."""
        said = {"member": name, "term": term, "level": ["east", "west"], "word": ""}
        for _ in range(2):  # the second time with the word of the first answer
            said["word"] = json.loads(self.ask("/lease", said).body)["word"]


@pytest.fixture
def town(tmp_path: Path) -> Iterator[Town]:
    """Checked every 50 ms; a right to write lasts for an hour, unless it is given back."""
    (tmp_path / "token").write_text("open\n")
    with ExitStack() as stack:
        proxy = socketserver.ThreadingUnixStreamServer("proxy.sock", Proxy, bind_and_activate=False)
        with pytest.MonkeyPatch.context() as patch:
            patch.chdir(tmp_path)  # the whole path may be too long for a socket
            proxy.server_bind()
        proxy.server_activate()
        stack.enter_context(served(proxy))
        hold = ports.reserve(tmp_path / "ports", 2)
        stack.callback(hold.release)
        users, control = (f"127.0.0.1:{port}" for port in hold.ports)
        server = stack.enter_context(
            served(Server("127.0.0.1:0", lambda asked: found.answer(asked)))
        )
        place = f"127.0.0.1:{server.server_port}"
        members = {
            name: {
                "priority": priority,
                "address": place,
                "health": f"http://{place}/{name}?nonce={{nonce}}",
                "right": f"http://{place}/{name}",
            }
            for priority, name in enumerate(("east", "west"), 1)
        }
        gate = {
            "listen": users,
            "control": control,
            "token": "token",
            "socket": "proxy.sock",
            "lease": "1h",
        }
        gate |= {"every": "50ms", "timeout": "2s", "failures": 2, "cooldown": 0}
        plan = {
            "service": {"url": f"http://{users}"},
            "members": members,
            "mechanism": {"gate": gate},
        }
        found = Town(Plan.model_validate(plan), tmp_path, control)
        yield found


def test_orders_need_the_token(town: Town) -> None:
    """Nor does another client get the right to write. Without the word, or with another one, nothing moves."""
    with town.gate():
        town.until(lambda status: status.active == "east")
        town.serve("east", 1)
        for word in ("", "shut"):
            for path in ("/switch?to=west", "/drain?member=east", "/failback", "/lease"):
                assert (
                    town.ask(path, {"member": "east", "term": 1, "level": []}, word).status == 401
                )
        assert town.how.status().active == "east"
        town.how.switch("west")
        assert town.how.status().active == "west"


def test_a_cache_is_not_well(town: Town) -> None:
    """It answers with 200 for a member that may be lost for long: the nonce of the request does not come back."""
    town.cached.add("west")
    with town.gate():
        town.until(lambda status: status.active == "east")
        with pytest.raises(
            SwitchRefused, match="west is unhealthy: its health check was answered from a cache"
        ):
            town.how.switch("west")


def test_a_full_disk_ends_no_gate(town: Town) -> None:
    """What cannot be written down is not done, and told; the active member stays. It is done when there is room
    again."""
    with town.gate():
        town.until(lambda status: status.active == "east")
        town.serve("east", 1)
        full = town.folder / "gate.json"
        full.unlink()
        full.mkdir()  # a file that cannot be replaced, also by root
        with pytest.raises(MechanismFailed, match=r"gate\.json cannot be written"):
            town.how.switch("west")
        assert town.how.status().active == "east"
        town.sick.add("east")
        soon(lambda: any("cannot be written" in text for text in town.said), "it is told")
        assert town.how.status().active == "east"
        full.rmdir()
        town.until(lambda status: status.active == "west")


def test_a_drained_member_stays_drained(town: Town) -> None:
    """The gate is started anew while an operator works on west."""
    with town.gate():
        town.until(lambda status: status.active == "east")
        town.serve("east", 1)
        town.how.drain("west")
    with town.gate():
        town.until(lambda status: "west is drained until an operator switches to it" in status.said)
