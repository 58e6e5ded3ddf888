"""Real Cilium on kind loses a replica of its operator and of Hubble Relay: the good set-up and its mutants."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.availability.networking import network_replica_loss
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.faults.stopped_containers import SUFFIX
from pytest_k8sha.experiments.probes import traffic_thresholds
from pytest_k8sha.results import load
from pytest_k8sha.systems.cilium.network_components import LEASE
from tests import detection
from tests.integration.helpers.commands import Home
from tests.kind import kind_clusters, plugin_rig
from tests.kind.add_ons import cilium_rig
from tests.kind.kind_clusters import Images
from tests.kind.serving_rig import format_findings, verdict
from tests.matrix import Matrix

MUTANTS = {
    mutant.checks[0]: mutant
    for mutant in mutants.load([bundled("fixtures", "mutants", "network-components")]).values()
}
THRESHOLDS = traffic_thresholds.read(["network within 30s"])


@pytest.fixture
def cluster(cilium_name: str, images: Images, tmp_path: Path) -> Iterator[Cluster]:
    with kind_clusters.fleet(tmp_path, plugin_rig.order(cilium_name, images)) as fleet:
        plugin_rig.await_ready(fleet["east"], *cilium_rig.SELECTORS)
        yield fleet["east"]
        assert SUFFIX not in json.dumps(
            [pod["spec"] for pod in fleet["east"].resource("v1", "Pod").list()]
        )


def test_one_command_shows_that_a_replica_can_be_lost(
    cluster: Cluster, cilium_name: str, images: Images, tmp_path: Path, matrix: Matrix
) -> None:
    """The read-only checks pass on the objects that the real programs wrote, too."""
    checks = ["AVL-CNI-001", "AVL-CNI-002", "AVL-CNI-003", "AVL-CIL-001", "AVL-CIL-002"]
    (tmp_path / "user").mkdir()
    home = Home(tmp_path / "user")
    completed = home.run(
        "run",
        *checks,
        "--cluster",
        plugin_rig.order(cilium_name, images),
        "--impact=disrupt",
        "--out=out",
    )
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
        matrix.put(check, "network-components/good", str(result.verdict))
    assert completed.code == 0, completed.stdout + completed.stderr
    assert {check: str(result.verdict) for check, result in results.items()} == dict.fromkeys(
        checks, "passed"
    )
    assert results["AVL-CNI-001"].reason == "passed for 4 subjects"
    assert results["AVL-CNI-002"].reason == "passed for 4 subjects"
    assert cluster.resource("networking.k8s.io/v1", "NetworkPolicy").list() == []


@contextmanager
def mutated(
    cluster: Cluster, cilium_name: str, check: str, *, restart_operator: bool = False
) -> Iterator[None]:
    def install(objects: list[dict[str, object]]) -> None:
        plugin_rig.apply(cilium_name, objects)
        if restart_operator:
            scale = ("-n", "kube-system", "scale", "deployment/cilium-operator")
            plugin_rig.kubectl(cilium_name, *scale, "--replicas=0")
            plugin_rig.kubectl(
                cilium_name, "-n", "kube-system", "delete", "pods", "-l", "name=cilium-operator"
            )
            plugin_rig.kubectl(cilium_name, "-n", "kube-system", "delete", "lease", LEASE)
            plugin_rig.kubectl(cilium_name, *scale, "--replicas=2")
            plugin_rig.await_ready(cluster, *cilium_rig.SELECTORS)

    try:
        install(MUTANTS[check].changed(cilium_rig.objects()))
        yield
    finally:
        install(cilium_rig.objects())


def assert_detected(check: str, judge: Judge, matrix: Matrix) -> None:
    print(format_findings(judge.findings), *judge.measures, sep="\n")  # noqa: T201 - the figures
    matrix.put(check, f"network-components/{MUTANTS[check].name}", verdict(judge.findings))
    detection.assert_detected(MUTANTS[check], {check: judge})
    assert [finding for finding in judge.findings if finding.verdict == "inconclusive"] == []


def test_an_operator_that_never_takes_over(
    cluster: Cluster, cilium_name: str, matrix: Matrix
) -> None:
    judge = Judge()
    with mutated(cluster, cilium_name, "AVL-CNI-001", restart_operator=True):
        network_replica_loss.check_replica_loss(
            cluster, cluster.create_namespace("cilium"), THRESHOLDS, judge
        )
    assert_detected("AVL-CNI-001", judge, matrix)


def test_a_relay_that_cannot_find_its_peers(
    cluster: Cluster, cilium_name: str, matrix: Matrix
) -> None:
    judge = Judge()
    with mutated(cluster, cilium_name, "AVL-CNI-002"):
        network_replica_loss.check_relay_loss(cluster, THRESHOLDS, judge)
    assert_detected("AVL-CNI-002", judge, matrix)
