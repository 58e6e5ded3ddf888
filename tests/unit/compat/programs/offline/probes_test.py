# ruff: noqa: TID251
"""How long a service of this machine is down, and what a database loses with it."""

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from time import monotonic

import pytest

from pytest_k8sha import (
    Interval,
    K8shaError,
    Ledger,
    LedgerWriter,
    Target,
    availability,
    chaos_mesh,
    check,
    experiment_spec,
)
from pytest_k8sha.extension import Record, WriteOutcome


class Shop(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    closed = threading.Event()

    def do_GET(self):
        self.send_response(503 if self.closed.is_set() else 200)
        body = f"welcome {self.path.rpartition('=')[2]}".encode()
        self.send_header("Content-Length", str(len(body)))
        self.send_header("X-Pod", "web-1")
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *args):
        pass


@pytest.fixture(scope="module")
def shop():
    server = ThreadingHTTPServer(("127.0.0.1", 0), Shop)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    yield f"http://127.0.0.1:{server.server_port}/"
    server.shutdown()
    server.server_close()


@check("APP-PRB-001", "The shop is closed for a moment only", severity="high", impact="observe")
def test_fixture(availability, shop, judge, eventually):
    target = Target(f"{shop}?q={{nonce}}", expect="welcome {nonce}", instance="header:X-Pod")
    with availability(
        target, rate=10, timeout=10.0, objective="longest <= 10min, recovery <= 10min"
    ) as probe:
        with probe.fault("closed") as fault:
            Shop.closed.set()
            fault.injected()
            eventually(lambda: probe.outage().longest.lo > 0.2, timeout=300)
            Shop.closed.clear()
        probe.await_recovery(300)
    outage = probe.outage()
    assert outage.windows
    assert 0 < outage.longest.lo <= outage.longest.hi <= 600
    assert 0 < outage.error_rate.lo < 1
    assert outage.recovery.hi < 600
    assert outage.total.hi >= outage.longest.lo
    assert outage.latency(0.5).hi > 0
    assert set(outage.instances) == {"web-1"}
    assert str(outage.verdict()) == "passed"
    assert str(outage.verdict("longest <= 100ms")) == "failed"
    probe.judge(judge, "Service shop/web")


def test_function(shop):
    with availability(shop, rate=20, timeout=1.0, objective="downtime <= 5s", settle=0) as probe:
        with probe.fault("nothing"):
            threading.Event().wait(0.2)
    assert probe.samples()
    assert probe.outage().missed >= 0
    with pytest.raises(K8shaError, match="unit"):
        availability(shop, objective="downtime <= 5")


class Store:
    def __init__(self):
        self.records = []

    def write(self, seq, payload):
        self.records.append(Record(seq, payload))
        return WriteOutcome.OK

    def read(self):
        return list(self.records)


def test_ledger(tmp_path, eventually):
    store = Store()
    ledger = Ledger.open(tmp_path / "ledger.jsonl")
    with LedgerWriter(ledger, store, rate=50, threads=1):
        eventually(lambda: len(ledger.attempts) > 5, timeout=60)
    now = monotonic()
    loss = ledger.compare(store.read(), inject=Interval(now, now))
    assert loss.clean, str(loss)
    assert loss.rpo(Interval(now, now)).lo == 0


def test_orders():
    web = chaos_mesh.Selected("shop", {"app": "web"})
    kill = chaos_mesh.pod_kill(web, accept=["foreign"])
    assert kill.spec.manifest.object["kind"] == "PodChaos"
    assert chaos_mesh.partition(web, hold="20s", accept=["foreign"]).spec.hold == 20
    stop = experiment_spec(
        "leader", "stop", members={"component": "etcd", "which": "leader"}, blastRadius="34%"
    )
    assert (stop.name, stop.spec.members.component, stop.spec.limit) == ("leader", "etcd", 34)
