"""The reference mechanism on a real HAProxy, before two small services: no cluster is needed for it."""

from __future__ import annotations

import json
import os
import signal
import sys
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import psutil
import pytest
import yaml

from pytest_k8sha.clusters.providers.local import ports
from pytest_k8sha.core.errors import ProgramUnavailable
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.failover import plan as plans
from pytest_k8sha.experiments.failover.http_server import Request, Response, Server
from pytest_k8sha.experiments.failover.mechanisms.base import MechanismFailed, Status, SwitchRefused
from pytest_k8sha.experiments.failover.mechanisms.factory import mechanism
from pytest_k8sha.systems.haproxy import proxy as haproxy

try:
    haproxy.program()
    MISSING = ""
except ProgramUnavailable as error:
    MISSING = str(error)

pytestmark = pytest.mark.skipif(bool(MISSING), reason=MISSING)


@dataclass
class Member:
    """A service that asks for the right to write all the time, has everything, and says its name."""

    name: str
    arbiter: str
    well: bool = True
    ends: int = 0
    asked: Counter[str] = field(default_factory=Counter)

    def keep_asking(self, stopped: threading.Event) -> None:
        term, word = 0, ""
        while not stopped.wait(0.1):
            said = {"member": self.name, "term": term, "level": ["east", "west"], "word": word}
            with suppress(OSError):
                reply = http_request.ask(
                    "POST", f"{self.arbiter}/lease", json.dumps(said).encode(), timeout=5
                )
                lease = json.loads(reply.body)
                term, word = lease["term"], lease["word"]

    def answer(self, asked: Request) -> Response:
        self.asked[asked.method] += 1
        if asked.path == "/right":
            self.ends += asked.query["held"] == "no"
            return Response()
        if asked.path == "/health" and not self.well:
            return Response(503, "sick")
        return Response(body=self.name + asked.query.get("nonce", ""))


@dataclass
class Gate:
    """The gate's process, and what is before and behind it."""

    program: processes.Program
    plan: plans.Plan
    folder: Path
    users: str
    members: dict[str, Member]

    @property
    def how(self) -> Any:
        return mechanism(self.plan, self.folder)

    def served(self, method: str = "GET", requests: int = 1) -> Counter[str]:
        """Who answers users."""
        return Counter(
            http_request.ask(method, self.users, timeout=30).text for _ in range(requests)
        )

    def until(self, active: str, *, ready: bool = True) -> None:
        def status() -> Status | None:
            try:
                found: Status = self.how.status()
            except MechanismFailed:
                return None
            return found

        eventually(
            status,
            timeout=60,
            accept=lambda s: s is not None and (s.active, s.ready) == (active, ready),
        )


@pytest.fixture
def gate(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Gate]:
    """Two members of 75 and 25 per cent, checked every 100 ms."""
    with ExitStack() as stack:
        hold = ports.reserve(tmp_path / "ports", 2)
        stack.callback(hold.release)
        users, control = hold.ports
        stopped = threading.Event()
        stack.callback(stopped.set)
        members, described = {}, {}
        for priority, (name, weight) in enumerate((("east", 75), ("west", 25)), 1):
            members[name] = Member(name, f"http://127.0.0.1:{control}")
            server = Server("127.0.0.1:0", members[name].answer)
            stack.callback(server.server_close)
            stack.callback(server.shutdown)
            threading.Thread(
                target=server.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True
            ).start()
            threading.Thread(target=members[name].keep_asking, args=(stopped,), daemon=True).start()
            url = f"http://127.0.0.1:{server.server_port}"
            described[name] = {
                "priority": priority,
                "weight": weight,
                "address": url.removeprefix("http://"),
                "health": f"{url}/health?nonce={{nonce}}",
                "right": f"{url}/right",
            }
        # The members are threads of this process, which must not be taken for lost when it has to wait for its turn.
        rules = {
            "every": "100ms",
            "timeout": "10s",
            "lease": "10s",
            "cooldown": "1h",
            "failbackAfter": 0,
        }
        listen = {"listen": f"127.0.0.1:{users}", "control": f"127.0.0.1:{control}"}
        made = {
            "service": {"url": f"http://127.0.0.1:{users}"},
            "members": described,
            "mechanism": {"gate": {**listen, **rules}},
        }
        path = tmp_path / "plan.yaml"
        path.write_text(yaml.safe_dump(made))
        program = start(path)
        found = Gate(program, plans.load(path), tmp_path, f"http://127.0.0.1:{users}/", members)
        stack.callback(lambda: found.program.end(5.0))
        yield found


def start(plan: Path) -> processes.Program:
    env = {**os.environ, "PYTHONPATH": str(Path(__file__).parents[3])}
    argv = [sys.executable, "-m", "pytest_k8sha.cli", "failover", "gate", plan]
    return processes.start(argv, log=plan.with_suffix(".log"), env=env, detached=True)


def test_it_moves_writes_and_shares_reads(gate: Gate) -> None:
    """Reads by weight, writes to one; a sick member gets neither, is refused, and the old writer ends first."""
    gate.until("east")
    east = gate.members["east"]
    eventually(
        lambda: gate.served(requests=40),
        what="three quarters of the reads go to east",
        timeout=30,
        accept=lambda seen: seen == {"east": 30, "west": 10},
    )
    assert gate.served("PUT", 20) == {"east": 20}
    gate.how.switch("west")
    assert east.ends >= 1
    assert gate.served("POST", 5) == {"west": 5}
    east.well = False
    gate.until("west", ready=False)
    with pytest.raises(SwitchRefused, match="east is unhealthy"):
        gate.how.failback()
    assert gate.served(requests=5) == {"west": 5}


def test_orders_by_hand(gate: Gate) -> None:
    """`k8sha failover` asks and tells the mechanism of a plan; its refusal is one message, and a mistake is one."""
    gate.until("east")
    plan = gate.folder / "plan.yaml"

    def say(*words: str) -> tuple[int, str]:
        argv = [
            sys.executable,
            "-m",
            "pytest_k8sha.cli",
            "failover",
            words[0],
            str(plan),
            *words[1:],
        ]
        done = processes.run(argv, timeout=60, cwd=Path(__file__).parents[3], check=False)
        return done.code, done.stdout + done.stderr

    assert say("status") == (0, "east is active; another member is ready to take over\n")
    assert say("drain", "east") == (0, "west is active\n")
    code, said = say("switch", "wesst")
    assert (code, "did you mean 'west'?" in said) == (2, True), said
    gate.members["east"].well = False
    code, said = say("failback")
    assert (code, "east is unhealthy" in said) == (3, True), said
    assert "server east " in say("gate", "--config")[1]


def test_it_begins_again_where_it_ended(gate: Gate) -> None:
    """SIGKILL to HAProxy, which is started again; and to the gate, with which it ends. The same member serves."""
    gate.until("east")
    gate.how.switch("west")
    [proxy] = (
        child for child in psutil.Process(gate.program.pid).children() if "haproxy" in child.name()
    )
    proxy.kill()
    eventually(
        lambda: _served(gate),
        what="users are served again",
        timeout=30,
        accept=lambda s: s == {"west": 1},
    )
    gate.program.signal(signal.SIGKILL)
    gate.program.wait(10)
    eventually(lambda: _served(gate) is None, what="HAProxy has ended with the gate", timeout=30)
    gate.program = start(gate.folder / "plan.yaml")
    gate.until("west")
    assert gate.served("PUT") == {"west": 1}


def test_a_reload_of_an_external_proxy_is_mended(gate: Gate) -> None:
    """HAProxy runs by itself, as `--config` prints it, and is started anew: nobody is served by it until it is told
    again."""
    gate.until("east")
    gate.program.end(5.0)
    plan, config = gate.folder / "plan.yaml", gate.folder / "own.cfg"
    changed = yaml.safe_load(plan.read_text())
    changed["mechanism"]["gate"]["socket"] = "own.sock"
    plan.write_text(yaml.safe_dump(changed))
    argv = [sys.executable, "-m", "pytest_k8sha.cli", "failover", "gate", "--config", plan]
    config.write_text(processes.run(argv, timeout=60, cwd=Path(__file__).parents[3]).stdout)

    def proxy() -> processes.Program:
        own = [haproxy.program(), "-db", "-f", config.name]
        return processes.start(
            own, log=config.with_suffix(".log"), cwd=gate.folder, die_with_parent=True
        )

    def until_served() -> None:
        eventually(
            lambda: _served(gate),
            what="users are served",
            timeout=60,
            accept=lambda s: s == {"east": 1},
        )

    running = proxy()
    gate.program = start(plan)
    until_served()
    running.end(5.0)
    running = proxy()
    until_served()
    running.end(5.0)


def _served(gate: Gate) -> Counter[str] | None:
    try:
        return gate.served("PUT")
    except OSError:
        return None
