"""The mesh trials against a real Istio on two kind clusters: the good installation, and each mutant."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from contextlib import nullcontext
from functools import partial
from pathlib import Path

import pytest

from pytest_k8sha.clusters.fleet import Fleet
from pytest_k8sha.clusters.kube.objects import is_being_deleted, name_of
from pytest_k8sha.faults.chaos.stopped_containers import SUFFIX
from pytest_k8sha.faults.meshes.testbed import run_trial
from pytest_k8sha.rules import mutants
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.rules.mutants import Mutant
from pytest_k8sha.suites.availability import mesh_traffic
from pytest_k8sha.suites.failover import mesh_failover
from pytest_k8sha.suites.tenancy import mesh_access
from pytest_k8sha.systems.istio import SYSTEM
from pytest_k8sha.systems.kind.engine import Engine
from tests import detection
from tests.integration.commands import Home
from tests.kind import istio_policies, istio_rig, kind_clusters
from tests.kind.kind_clusters import Images
from tests.matrix import Matrix

MUTANTS = mutants.load([SYSTEM.fixtures / "mutants" / "mesh-trials"])
TRIALS = {
    "TEN-MSH-001": mesh_access.mtls_trial,
    "TEN-MSH-002": mesh_access.authorization_trial,
    "TEN-MSH-003": mesh_access.token_trial,
    "AVL-MSH-001": mesh_traffic.weights_trial,
    "AVL-MSH-002": mesh_traffic.control_plane_trial,
}
FAILOVER = "FLT-MSH-001"
LIMIT = 20
"""Seconds. A mutant's trial waits that long, and it is longer than the life of the mutant's certificates."""


@pytest.fixture(scope="module")
def orders(engine: Engine, images: Images, tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    options = {"nodes": 1, "probe-image": istio_rig.image(engine, tmp_path_factory.mktemp("image"))}
    return {name: images.order(name, subnet=subnet, **options) for subnet, name in enumerate(("east", "west"))}


@pytest.fixture(scope="module")
def mesh(orders: dict[str, str], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    kept = os.environ.get("K8SHA_TEST_ISTIO_FLEET")  # a folder in which `kind_clusters.maker` keeps these clusters
    with (
        nullcontext(kind_clusters.opened(Path(kept)))
        if kept
        else kind_clusters.fleet(tmp_path_factory.mktemp("istio"), *orders.values())
    ) as fleet:
        istio_rig.install([*fleet.values()])
        yield fleet


@pytest.mark.parametrize("check", [*TRIALS, FAILOVER])
def test_the_good_installation_passes(
    mesh: Fleet, orders: dict[str, str], check: str, tmp_path: Path, matrix: Matrix
) -> None:
    """As a user runs it. The run leaves no namespace and no stopped container."""
    home, names = Home(tmp_path), ["east", "west"] if check == FAILOVER else ["east"]
    for name in names:
        home.reuse(mesh[name])
    options = [f"--cluster={orders[name]}" for name in names]
    completed = home.run("run", check, *options, "--impact=disrupt", "--out=out", timeout=900)
    (record,) = (home.work / "out").rglob("record.jsonl")
    results = [line["data"] for line in map(json.loads, record.read_text().splitlines()) if line["kind"] == "result"]
    for finding in (finding for result in results for finding in result["findings"]):
        print(check, finding["verdict"], finding["subject"], finding.get("seen"), sep=": ")  # noqa: T201 - the figures
    assert [result["verdict"] for result in results] == ["passed"] * len(names), completed.stdout + completed.stderr
    matrix.put(check, "mesh-trials/good", "passed")
    for cluster in mesh.values():
        namespaces = [name_of(n) for n in cluster.resource("v1", "Namespace").list() if not is_being_deleted(n)]
        assert [name for name in namespaces if name.startswith("k8sha-mesh")] == []
        assert SUFFIX not in str(cluster.resource("v1", "Pod").list(istio_rig.ROOT))


@pytest.mark.parametrize(
    ("mutant", "check"),
    [
        pytest.param(mutant, check, id=f"{mutant.name}-{check}")
        for mutant in MUTANTS.values()
        for check in mutant.checks
    ],
)
def test_the_mutant_fails(mesh: Fleet, mutant: Mutant, check: str, matrix: Matrix) -> None:
    judge, trials = Judge(), {**TRIALS, FAILOVER: partial(mesh_failover.failover_trials, [mesh["west"]])}
    with istio_rig.mutated(mesh["east"], mutant):
        run_trial(mesh["east"], judge, LIMIT, trials[check])
    for finding in judge.findings:
        print(mutant.name, finding.verdict, finding.subject, finding.seen, sep=": ")  # noqa: T201 - the figures
    detection.assert_detected(detection.only(mutant, check), {check: judge})
    matrix.put(check, f"mesh-trials/{mutant.name}", "failed")


def test_the_evaluation_of_policies_agrees_with_the_proxy(mesh: Fleet) -> None:
    cases = [*istio_policies.comparisons(mesh["east"], range(30))]
    differences = [f"{case} evaluated {answer}, served {served}" for case, answer, served in cases if answer != served]
    served = sum(served for *_, served in cases)
    print(f"agreement: {len(cases) - len(differences)} of {len(cases)} pairs; {served} were served")  # noqa: T201 - the figures
    assert differences == []
    assert len(cases) / 5 < served < len(cases) * 4 / 5
