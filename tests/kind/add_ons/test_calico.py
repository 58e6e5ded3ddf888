"""Real Calico on kind: its state, the loss of a Typha replica, and the isolation of tenants, with mutants."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.availability.networking import network_replica_loss, network_replicas
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.core import clock
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults.stopped_containers import SUFFIX
from pytest_k8sha.experiments.probes import traffic_thresholds
from pytest_k8sha.results import load
from pytest_k8sha.systems.calico import SYSTEM, checks
from tests import detection
from tests.integration.helpers.commands import Home
from tests.kind import kind_clusters, plugin_rig
from tests.kind.add_ons import calico_rig
from tests.kind.kind_clusters import Images
from tests.kind.network.test_network_mutants import Setups
from tests.kind.serving_rig import format_findings, verdict
from tests.matrix import Matrix

MUTANTS = mutants.of_system(SYSTEM)
THRESHOLDS = traffic_thresholds.read(["network within 60s"])


@pytest.fixture
def cluster(calico_name: str, images: Images, tmp_path: Path) -> Iterator[Cluster]:
    with kind_clusters.fleet(tmp_path, plugin_rig.order(calico_name, images)) as fleet:
        plugin_rig.await_ready(fleet["east"], *calico_rig.SELECTORS)
        yield fleet["east"]
        assert SUFFIX not in json.dumps(
            [pod["spec"] for pod in fleet["east"].resource("v1", "Pod").list()]
        )


@pytest.fixture
def home(tmp_path: Path) -> Home:
    (tmp_path / "user").mkdir()
    return Home(tmp_path / "user")


def test_one_command_shows_that_a_replica_can_be_lost(
    cluster: Cluster, calico_name: str, images: Images, home: Home, matrix: Matrix
) -> None:
    """The read-only checks pass on the objects that the real programs wrote, too."""
    ids, order = (
        ["AVL-CNI-001", "AVL-CNI-003", "AVL-CAL-001", "AVL-CAL-002"],
        plugin_rig.order(calico_name, images),
    )
    completed = home.run("run", *ids, "--cluster", order, "--impact=disrupt", "--out=out")
    results = {
        result.name: result
        for result in load(list((home.work / "out").rglob("record.jsonl"))).results
    }
    for check, result in results.items():
        figures = (
            f"{check} {measure.name}: {measure.value:.1f} {measure.unit}"
            for measure in result.measures
        )
        print(f"{check} {result.verdict}", *figures, sep="\n")  # noqa: T201 - the figures
        matrix.put(check, "network-trials/good", str(result.verdict))
    assert completed.code == 0, completed.stdout + completed.stderr
    assert {check: str(result.verdict) for check, result in results.items()} == dict.fromkeys(
        ids, "passed"
    )
    assert results["AVL-CNI-001"].reason == "passed for 6 subjects"
    assert cluster.resource("networking.k8s.io/v1", "NetworkPolicy").list() == []


@contextmanager
def closed_port(engine: Engine, name: str, port: int) -> Iterator[None]:
    """Each node drops what other nodes send to the port."""
    rule = (
        "PREROUTING",
        "-t",
        "raw",
        "-i",
        "eth0",
        "-p",
        "tcp",
        "--dport",
        str(port),
        "-j",
        "DROP",
    )
    with ExitStack() as stack:
        for node in kind_clusters.containers(engine, name):
            engine.execute(node, "iptables", "-w", "-I", *rule)
            stack.callback(engine.execute, node, "iptables", "-w", "-D", *rule)
        yield


def test_agents_that_reach_only_one_replica(
    cluster: Cluster, calico_name: str, engine: Engine, matrix: Matrix
) -> None:
    """The read-only checks cannot see this."""
    mutant, state, judge = MUTANTS["network-trials/calico-typha-port-closed"], Judge(), Judge()
    with closed_port(engine, calico_name, mutant.cluster["closed_port"]):
        checks.check_status(cluster, state)
        network_replicas.check_replicas(cluster, state)
        network_replica_loss.check_replica_loss(
            cluster, cluster.create_namespace("calico"), THRESHOLDS, judge
        )
    print(format_findings(judge.findings), *judge.measures, sep="\n")  # noqa: T201 - the figures
    matrix.put("AVL-CNI-001", f"network-trials/{mutant.name}", verdict(judge.findings))
    assert verdict(state.findings) == "passed"
    detection.assert_detected(mutant, {"AVL-CNI-001": judge})
    assert [finding for finding in judge.findings if finding.verdict == "inconclusive"] == []


def await_codes(
    cluster: Cluster, check: Callable[[Cluster, Judge], None], expected: list[str]
) -> None:
    def codes() -> list[str]:
        cluster.snapshot.forget()
        check(cluster, judge := Judge())
        return detection.codes(judge)

    eventually(
        codes,
        what=f"the check fails with {expected}",
        timeout=120,
        interval=2,
        accept=expected.__eq__,
    )


def test_read_only_checks_find_one_replica_that_no_agent_can_reach(
    cluster: Cluster, calico_name: str
) -> None:
    """A new agent does not become ready, since it finds Typha by the name of a port."""
    kubectl = partial(plugin_rig.kubectl, calico_name, "--namespace=kube-system")

    def configure(replicas: int, port_name: str) -> None:
        change = [{"op": "replace", "path": "/spec/ports/0/name", "value": port_name}]
        kubectl("patch", "service/calico-typha", "--type=json", f"--patch={json.dumps(change)}")
        kubectl("scale", "deployment/calico-typha", f"--replicas={replicas}")
        kubectl(
            "delete",
            "pods",
            "--selector=k8s-app=calico-node",
            f"--field-selector=spec.nodeName={calico_name}-worker",
        )

    try:
        configure(1, "typha")
        await_codes(cluster, network_replicas.check_replicas, ["few-replicas"])
        await_codes(cluster, checks.check_settings, ["typha-port-name"])
        kubectl(
            "wait",
            "pods",
            "--selector=k8s-app=calico-node",
            "--for=condition=Initialized",
            "--timeout=120s",
        )
        clock.pause(THRESHOLDS["network"].within / 2)  # a healthy agent is ready by then
        await_codes(cluster, checks.check_status, ["agent-not-ready"])
    finally:
        configure(2, "calico-typha")
    plugin_rig.await_ready(cluster, *calico_rig.SELECTORS)
    await_codes(cluster, checks.check_status, [])


@pytest.fixture
def setups(
    cluster: Cluster, engine: Engine, images: Images, tmp_path: Path, matrix: Matrix
) -> Iterator[Setups]:
    with kind_clusters.metadata_service(engine, images) as address:
        cluster.metadata_service = address
        variants = {
            name: mutant.model_copy(update={"base": "good"}) for name, mutant in MUTANTS.items()
        }
        yield Setups(cluster, tmp_path, matrix, [], variants)


def test_a_policy_of_calico_that_overrides_network_policies(setups: Setups) -> None:
    name = "network-trials/calico-pass-skips-network-policies"
    detection.assert_detected(MUTANTS[name], setups.judges(name))


def test_isolated_tenants_pass_every_network_trial(setups: Setups) -> None:
    judges = setups.judges("network-trials/good")
    problems = {
        check: judge.conclude()
        for check, judge in judges.items()
        if judge.conclude()[0] != "passed"
    }
    assert (problems, len(judges)) == ({}, 14)
