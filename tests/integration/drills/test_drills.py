"""The bundled drills on local clusters, drills that must not pass, and a drill that is killed."""

from __future__ import annotations

import json
import os
import shutil
import signal
import sys
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import ClassVar

import pytest

from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.drills.continuity import drill_record
from pytest_k8sha.drills.continuity.drill_record import DrillResult
from pytest_k8sha.experiments.failover import plan
from pytest_k8sha.systems.etcd import snapshot
from pytest_k8sha.systems.haproxy.example.environment import ExampleEnvironment
from tests.drill_files import drill_file
from tests.integration.helpers.commands import COMMAND_TIMEOUT, Home

CLUSTERS = {"east": "east=local,nodes=6,zones=3,toleration=2", "west": "west=local,toleration=2"}
"""As the bundled drills order them."""

needs_haproxy = pytest.mark.skipif(
    not shutil.which("haproxy", path=f"{os.environ['PATH']}:/usr/sbin"),
    reason="HAProxy is not installed",
)


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Home]:
    user = Home(tmp_path_factory.mktemp("drills"))
    yield user
    user.run("recover")
    if kept := [name for name in CLUSTERS if (user.state / "fleets" / name).exists()]:
        user.run("down", *kept)


def keep(home: Home, *names: str) -> None:
    if missing := [name for name in names if not (home.state / "fleets" / name).exists()]:
        completed = home.run("up", *(f"--cluster={CLUSTERS[name]}" for name in missing))
        assert completed.code == 0, completed.stderr


def run(home: Home, drill: str | Path, out: Path, verdict: Verdict = Verdict.PASSED) -> DrillResult:
    """Runs a drill that must come to ``verdict`` and leave nothing."""
    completed = home.run("drill", "run", drill, "--out", out)
    print(completed.stderr, completed.stdout)  # noqa: T201 - pytest shows it with a failure
    (result,) = drill_record.load(*out.glob("drills/*"))
    assert (result.verdict, result.end.leftovers) == (verdict, ())
    assert completed.code == int(verdict is not Verdict.PASSED)
    assert not [*home.state.glob("runs/*"), *home.state.glob("drills/*")]
    return result


def test_lost_etcd_member(home: Home, tmp_path: Path) -> None:
    """No write is lost with the leader, and a check of the suites runs on the drill's own cluster."""
    result = run(home, "lost-etcd-member", tmp_path)
    assert result.objectives["rpo"].hi == 0
    assert [check["check"] for check in result.checks] == ["AVL-ETC-001"]


def test_lost_quorum(home: Home, tmp_path: Path) -> None:
    """The restore brings the API back, and the writes after the snapshot are measured as lost."""
    result = run(home, "lost-quorum", tmp_path)
    assert result.objectives["rto"].lo
    assert result.objectives["rpo"].lo
    assert {"fault", "alarm", "decision", "service back", "data complete"} <= {
        e.kind for e in result.timeline
    }
    assert any(e.kind == "service back" and ", and after " in e.text for e in result.timeline)


@pytest.mark.parametrize(
    ("name", "cluster"), [("lost-pod", "east"), ("lost-zone", "east"), ("lost-node", "west")]
)
def test_lost_replicas(home: Home, tmp_path: Path, name: str, cluster: str) -> None:
    """The replicas are back while the nodes are still down."""
    keep(home, cluster)
    result = run(home, name, tmp_path)
    if name != "lost-pod":
        assert result.objectives["rto"].lo
        assert [event.kind for event in result.timeline][:4] == [
            "fault",
            "alarm",
            "service back",
            "fault removed",
        ]


def test_replicas_that_cannot_move_miss_the_rto(home: Home, tmp_path: Path) -> None:
    """A spread constraint keeps the lost replica pending. That it returns with its zone is no recovery."""
    keep(home, "east")
    for name in ("shop.yaml", "lost-zone.drill.yaml"):
        text = bundled("fixtures", "drills", name).read_text()
        text = text.replace("Policy: Honor", "Policy: Ignore").replace(
            "rto: 2m", "rto: 4s, stable: 1s"
        )
        (tmp_path / name).write_text(text.replace("action: stop", "action: drain"))
    result = run(home, tmp_path / "lost-zone.drill.yaml", tmp_path, Verdict.FAILED)
    assert (result.objectives["rto"].hi, [finding.subject for finding in result.end.findings]) == (
        None,
        ["rto"],
    )
    assert result.end.diagnosis
    (cause,) = result.end.diagnosis.causes
    assert (cause.reason, "didn't match pod topology spread" in cause.message) == (
        "Unschedulable",
        True,
    )
    assert len(result.back_after_removal) == 1
    assert (
        "nodeTaintsPolicy: Honor in topologySpreadConstraints[0]" in result.end.findings[0].remedy
    )


def test_a_workload_that_is_pinned_to_the_lost_zone(home: Home, tmp_path: Path) -> None:
    """The cause is read while the zone is down, and is in the record, the terminal's result and the report."""
    keep(home, "east")
    pinned = "      nodeSelector: {topology.kubernetes.io/zone: local-a}\n      containers:"
    for name in ("shop.yaml", "lost-zone.drill.yaml"):
        text = bundled("fixtures", "drills", name).read_text()
        text = text.replace("      containers:", pinned).replace("rto: 2m", "rto: 30s")
        (tmp_path / name).write_text(text.replace("action: stop", "action: stop, accept: [outage]"))
    completed = home.run("drill", "run", tmp_path / "lost-zone.drill.yaml", "--out", tmp_path)
    (result,) = drill_record.load(*tmp_path.glob("drills/*"))
    diagnosis, times = result.end.diagnosis, {event.kind: event.time for event in result.timeline}
    assert (completed.code, result.verdict, result.end.leftovers) == (1, Verdict.FAILED, ())
    assert diagnosis
    assert diagnosis.time
    assert times["fault"] < diagnosis.time < times["fault removed"]
    assert [(cause.subject, cause.reason) for cause in diagnosis.causes] == [
        ("Deployment drill-shop/web", "Unschedulable"),
        ("Service drill-shop/web", "NoEndpoints"),
    ], diagnosis
    first_page = (
        result.records[0].path.with_name("index.html").read_text().partition("</section>")[0]
    )
    for text in (
        "3 pods cannot be scheduled: nodeSelector topology.kubernetes.io/zone=local-a",
        "0/6 nodes are",
    ):
        assert (text in completed.stdout, text in first_page) == (True, True), completed.stdout


def test_a_quorum_that_is_not_restored(home: Home, tmp_path: Path) -> None:
    """Without an API, the cause comes from the provider."""
    body = """
    clusters: {single: {provider: local, nodes: 1}}
    impact: disrupt
    objectives: {rto: 12s, stable: 1s}
    probe: {api: true}
    steps:
    - name: Kill etcd
      experiment: {action: kill, members: {component: etcd}, blastRadius: 100%, accept: [quorum, outage]}
    """
    diagnosis = run(home, drill_file(tmp_path, body), tmp_path, Verdict.FAILED).end.diagnosis
    assert diagnosis
    assert [cause.message for cause in diagnosis.causes] == [
        "it has no quorum: 0 of 1 members running, 1 required"
    ]


def test_tenant_breakout(home: Home, tmp_path: Path) -> None:
    """Two parallel verify steps share the drill's tenants."""
    keep(home, "west")
    assert [check["verdict"] for check in run(home, "tenant-breakout", tmp_path).checks] == [
        "passed"
    ] * 5


def test_killed_drill_is_taken_back(home: Home, tmp_path: Path) -> None:
    """The check names the target; after SIGKILL `k8sha recover` ends the fault and runs the rollback."""
    keep(home, "west")
    body = """
    clusters: {west: {toleration: 2}}
    impact: disrupt
    steps:
    - name: cordon
      experiment: {action: cordon, nodes: {count: 1}}
      during: [{name: ask, manual: {question: Go on}}]
      rollback: [{name: look, wait: {object: namespace/default}}]
    """
    path, nodes = drill_file(tmp_path, body), home.kept("west").resource("v1", "Node")
    target = home.json("drill", "check", path)["actions"]["1"]
    drill = home.start("drill", "run", path, "--out", tmp_path)
    try:
        eventually(
            lambda: list(home.state.glob("drills/*/*.question")) or drill.code,
            timeout=COMMAND_TIMEOUT,
        )
    finally:
        drill.signal(signal.SIGKILL)
        drill.wait(60)
    (cordoned,) = [
        node["metadata"]["name"] for node in nodes.list() if node["spec"].get("unschedulable")
    ]
    assert cordoned in target
    assert home.json("recover")["remains"] == 0
    assert not any(node["spec"].get("unschedulable") for node in nodes.list())
    (result,) = drill_record.load(*tmp_path.glob("drills/*"))
    assert (result.end.status, result.steps["1.rollback.1"].verdict) == (
        "recovered",
        Verdict.PASSED,
    )


def test_cluster_in_use(home: Home, tmp_path: Path) -> None:
    """A context is disrupted only with its uid. Parallel experiments share its lock, and a command reaches it."""
    keep(home, "west")
    west = home.kept("west")
    body = f"""
    clusters: {{prod: {{provider: context, kubeconfig: {west.state.kubeconfig}, ceiling: disrupt, uid: UID}}}}
    impact: disrupt
    objectives: {{slo: downtime <= 5m, stable: 1s}}
    probe: {{api: true}}
    steps:
    - name: two nodes
      parallel:
      - {{name: a, experiment: {{action: cordon, nodes: {{names: [node-0]}}, accept: [foreign], hold: 1s}}}}
      - name: b
        experiment: {{action: cordon, nodes: {{names: [node-1]}}, accept: [foreign]}}
        during: [{{name: look, command: [{sys.executable}, look.py]}}]
    """
    look = "assert k.client.CoreV1Api(k.config.new_client_from_config()).read_node('node-1').spec.unschedulable"
    (tmp_path / "look.py").write_text(f"import kubernetes as k\n{look}\n")
    refused = home.run("drill", "run", drill_file(tmp_path, body), "--out", tmp_path)
    assert (refused.code, "needs its matching uid" in refused.stderr) == (2, True)
    result = run(home, drill_file(tmp_path, body.replace("UID", west.capabilities.uid)), tmp_path)
    assert result.objectives["downtime"].verdict is Verdict.PASSED
    assert not any(node["spec"].get("unschedulable") for node in west.resource("v1", "Node").list())


def test_namespace_restore(home: Home, tmp_path: Path) -> None:
    """The namespace runs on the other cluster, and is removed from there afterwards."""
    keep(home, "east", "west")
    result = run(home, "namespace-restore", tmp_path)
    assert result.steps["2.1"].details["restored-equal"] == 4
    assert home.kept("west").resource("v1", "Namespace").find("drill-shop") is None


@pytest.mark.parametrize(
    ("replicas", "declared", "observed", "verdict"),
    [
        (3, "hot", "hot", Verdict.PASSED),
        (1, "hot", "warm", Verdict.FAILED),
        (0, "warm", "cold", Verdict.FAILED),
    ],
)
def test_standby_class(
    home: Home, tmp_path: Path, replicas: int, declared: str, observed: str, verdict: Verdict
) -> None:
    """A standby that is colder than the BIA declares fails the drill, whose steps still run."""
    keep(home, "east", "west")
    shop = bundled("fixtures", "drills", "shop.yaml")
    (tmp_path / "west.yaml").write_text(
        shop.read_text().replace("replicas: 3", f"replicas: {replicas}")
    )
    service = f"{{name: shop, criticality: high, rto: 1h, rpo: 1h, strategy: {declared}-standby}}"
    (tmp_path / "bia.yaml").write_text(f"services: [{service}]")
    body = f"""
    clusters: {{east: {{nodes: 6, zones: 3, toleration: 2}}, west: {{toleration: 2}}}}
    impact: disrupt
    service: shop
    bia: bia.yaml
    objectives: {{rto: excluded, rpo: excluded}}
    standby: {{services: drill-shop/web, primary: east, cluster: west}}
    setup:
    - {{name: Deploy east, cluster: east, apply: {shop}}}
    - {{name: Deploy west, cluster: west, apply: west.yaml}}
    - {{name: East is ready, cluster: east, namespace: drill-shop, wait: {{object: deployment/web}}}}
    - {{name: West is ready, cluster: west, namespace: drill-shop, wait: {{object: deployment/web}}}}
    - {{name: The endpoints follow, wait: 2s}}
    steps: [{{name: Go on, command: "true"}}]
    """
    result = run(home, drill_file(tmp_path, body), tmp_path, verdict)
    assert (result.steps["standby"].details["observed"], result.steps["1"].verdict) == (
        observed,
        Verdict.PASSED,
    )
    assert f"is {observed} " in next(tmp_path.glob("drills/*/index.html")).read_text()


def test_restore_from_files(home: Home, tmp_path: Path) -> None:
    """Backups that were made before the drill are restored; a snapshot of another cluster is refused."""
    keep(home, "east", "west")
    west = home.kept("west", Impact.DISRUPT)
    namespace = west.create_namespace("files")
    settings = west.resource("v1", "ConfigMap")
    settings.create({"metadata": {"name": "settings"}, "data": {"colour": "green"}}, namespace)
    assert home.run("backup", "manifests", "west", "--out", tmp_path / "backup").code == 0
    snapshot.take(west.storage, tmp_path / "west.db")
    clusters = "{east: {nodes: 6, zones: 3, toleration: 2}, west: {toleration: 2}}"

    def restore(name: str, cluster: str, source: str, verdict: Verdict) -> str:
        step = f"{{name: restore, cluster: {cluster}, {source}}}"
        path = drill_file(tmp_path, f"clusters: {clusters}\nimpact: disrupt\nsteps: [{step}]", name)
        return run(home, path, tmp_path / name, verdict).steps["1"].summary

    manifests, etcd = (
        f"namespace: {namespace}, restore: {{manifests: backup}}",
        "restore: {etcd: west.db}",
    )
    assert "2 of 2 objects are restored" in restore("manifests", "east", manifests, Verdict.PASSED)
    assert "from another cluster" in restore("foreign", "east", etcd, Verdict.INCONCLUSIVE)
    settings.delete("settings", namespace)
    restore("etcd", "west", etcd, Verdict.PASSED)
    assert settings.get("settings", namespace)["data"] == {"colour": "green"}
    west.delete_namespace(namespace, wait=False)


@needs_haproxy
def test_a_failover_plan_of_the_team(home: Home, tmp_path: Path) -> None:
    """The service runs outside of the drill, which knows only its plan and the URL of its ledger."""
    keep(home, "east", "west")
    clusters = {name: home.kept(name, Impact.DISRUPT) for name in CLUSTERS}
    with ExampleEnvironment(clusters, tmp_path / "service") as service:
        body = f"""
        clusters: {{east: {{nodes: 6, zones: 3, toleration: 2}}, west: {{toleration: 2}}}}
        impact: disrupt
        objectives: {{rto: 2m, rpo: 0s, stable: 2s}}
        failover: service/failover.yaml
        ledger: {{url: "{plan.load(service.plan).service.url}"}}
        steps:
        - {{name: Cut east off, cluster: east, experiment: {{lose: path}}}}
        - {{name: Move back, switch: east}}
        """
        result = run(home, drill_file(tmp_path, body), tmp_path)
    assert result.steps["2"].summary == "east is active"
    assert result.objectives["rto"].lo
    assert result.objectives["rpo"].hi == 0


@needs_haproxy
def test_cluster_failover(home: Home, tmp_path: Path) -> None:
    """Writes move to the other cluster and back, and none is lost."""
    keep(home, "east", "west")
    result = run(home, "cluster-failover", tmp_path)
    assert result.objectives["rto"].lo
    assert (result.objectives["rpo"].hi, result.steps["2"].summary) == (0, "east is active")
    assert result.steps["standby"].details["observed"] == "warm or hot"
    assert result.objectives["simultaneous_writers"].verdict is Verdict.PASSED


class UnfencedService(BaseHTTPRequestHandler):
    """Serves ``/MEMBER/…``, ``/users/…`` and the mechanism. Each member accepts writes, also if it is not active."""

    active = "east"
    books: ClassVar[dict[str, dict[str, str]]] = {}

    def answer(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        place, book, number, *_ = [*self.path.strip("/").split("/"), "", ""]
        if place == "switch":
            type(self).active = book
        if number:
            self.books.setdefault(book, {})[number] = body

        text = self.active if place == "status" else json.dumps(self.books.get(book, {}).copy())
        self.send_response_only(200)
        self.send_header("X-Member", place if place in CLUSTERS else self.active)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    do_GET = do_PUT = do_POST = do_DELETE = answer  # noqa: N815 - the names that the server calls


def test_a_switch_that_leaves_two_writers_fails(home: Home, tmp_path: Path) -> None:
    """The mechanism reports the switch, and users lose nothing."""
    keep(home, "east", "west")
    with ThreadingHTTPServer(("127.0.0.1", 0), UnfencedService) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        orders = {
            "status": f"{url}/status",
            "switch": f"{url}/switch/${{to}}",
            "drain": f"{url}/switch/west",
            "failback": f"{url}/switch/east",
        }
        members = {
            name: {"priority": number, "url": f"{url}/{name}"}
            for number, name in enumerate(CLUSTERS, 1)
        }
        content = {
            "service": {"url": f"{url}/users"},
            "members": members,
            "mechanism": {"orders": orders},
        }
        (tmp_path / "plan.yaml").write_text(json.dumps(content))
        body = """
        clusters: {east: {nodes: 6, zones: 3, toleration: 2}, west: {toleration: 2}}
        impact: disrupt
        objectives: {rto: 2m, rpo: 0s, stable: 2s}
        failover: plan.yaml
        standby: excluded
        ledger: {failover: true}
        steps: [{name: Move to west, switch: west}]
        """
        result = run(home, drill_file(tmp_path, body), tmp_path, Verdict.FAILED)
        server.shutdown()

    assert [finding.subject for finding in result.end.findings] == ["simultaneous_writers"]
