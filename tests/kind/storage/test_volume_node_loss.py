"""A node is powered off while pods write to volumes: a good StorageClass and its mutants share the loss."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.availability.stateful import volume_node_loss
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults import out_of_service
from tests import detection
from tests.integration.helpers.commands import Home
from tests.kind import shared_storage
from tests.kind.kind_clusters import Images
from tests.kind.serving_rig import format_findings, verdict
from tests.matrix import Matrix

CHECK = "AVL-VOL-003"
MUTANTS = mutants.load([bundled("fixtures", "mutants", "storage-classes")])
GOOD = Mutant(title="the good set-up", checks=["AVL-ALL-000"], name="replicated")
LIMIT = 150.0


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("storage")


@pytest.fixture(scope="module")
def storage_cluster(engine: Engine, images: Images, folder: Path) -> Iterator[Cluster]:
    with shared_storage.cluster_with_storage(engine, images, folder) as cluster:
        for mutant in (GOOD, *MUTANTS.values()):
            good = manifests.load(
                [bundled("fixtures", "workloads", "storage-class.yaml")], {"name": mutant.name}
            )
            cluster.apply(mutant.changed(good))
        yield cluster


def run_trial(cluster: Cluster, classes: list[str], limit: float, folder: Path) -> Judge:
    judge = Judge()
    volume_node_loss.lose_node(cluster, judge, cluster.create_namespace(), classes, limit, folder)
    print(format_findings(judge.findings), *judge.measures, sep="\n")  # noqa: T201 - the figures
    return judge


@pytest.fixture(scope="module")
def trial(storage_cluster: Cluster, folder: Path) -> Judge:
    return run_trial(
        storage_cluster, [mutant.name for mutant in (GOOD, *MUTANTS.values())], LIMIT, folder
    )


def findings_of(judge: Judge, name: str) -> list[Finding]:
    return [
        finding
        for finding in judge.findings
        if finding.subject.partition(":")[0] == f"StorageClass {name}"
    ]


def worker(cluster: Cluster) -> str:
    return next(
        name
        for name in map(name_of, cluster.resource("v1", "Node").list())
        if name.endswith("worker")
    )


def taint_keys(cluster: Cluster) -> set[str]:
    return {
        taint["key"]
        for node in cluster.resource("v1", "Node").list()
        for taint in node["spec"].get("taints", [])
    }


def test_a_replicated_volume_comes_back_complete(trial: Judge, matrix: Matrix) -> None:
    """The result names the taint, because Kubernetes alone keeps the volume attached to the lost node."""
    findings = findings_of(trial, GOOD.name)
    matrix.put(CHECK, "storage-classes/good", verdict(findings))
    assert [str(finding.verdict) for finding in findings] == ["passed"] * 3, format_findings(
        findings
    )
    assert f"tainted the node with {out_of_service.KEY}" in format_findings(findings)
    assert "0 lost" in format_findings(findings)
    (recovery,) = (
        m
        for m in trial.measures
        if m.name == f"StorageClass {GOOD.name}: time until the data is back"
    )
    assert recovery.lo is not None
    assert recovery.lo > volume_node_loss.DETACH_WAIT


@pytest.mark.parametrize("mutant", MUTANTS.values(), ids=lambda mutant: str(mutant.name))
def test_the_mutant_fails(mutant: Mutant, trial: Judge, matrix: Matrix) -> None:
    findings = findings_of(trial, mutant.name)
    matrix.put(CHECK, f"storage-classes/{mutant.name}", verdict(findings))
    assert verdict(findings) == "failed", format_findings(findings)
    detection.assert_detected(mutant, {CHECK: findings})


def test_the_lost_writes_are_counted_exactly(trial: Judge) -> None:
    (lost,) = (
        m for m in trial.measures if m.name == "StorageClass volume-replica-lags: writes lost"
    )
    # The last stored write may be unacknowledged.
    assert lost.value in {shared_storage.LAG - 1, shared_storage.LAG}


def test_nothing_is_left(trial: Judge, storage_cluster: Cluster) -> None:
    assert [finding for finding in trial.findings if finding.verdict == "inconclusive"] == []
    assert taint_keys(storage_cluster) == set()
    volumes = storage_cluster.resource("v1", "PersistentVolume")
    eventually(lambda: not volumes.list(), what="the volumes are deleted", timeout=240)


def test_the_classes_of_the_selected_claims_are_tested(storage_cluster: Cluster) -> None:
    namespace = storage_cluster.create_namespace("shop")
    with pytest.raises(NotEvaluated, match="no claim uses a StorageClass"):
        volume_node_loss.classes_in_use(storage_cluster, [namespace])
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    claim = {"metadata": {"name": "data"}, "spec": {**spec, "storageClassName": GOOD.name}}
    storage_cluster.resource("v1", "PersistentVolumeClaim").create(claim, namespace)
    assert volume_node_loss.classes_in_use(storage_cluster, []) == [GOOD.name]


def test_a_prepared_volume_is_not_taken(storage_cluster: Cluster, folder: Path) -> None:
    """It may hold someone's data."""
    volumes = storage_cluster.resource("v1", "PersistentVolume")
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "1Gi"},
        "hostPath": {"path": "/var/prepared"},
    }
    volumes.create(
        {"metadata": {"name": "prepared"}, "spec": {**spec, "storageClassName": GOOD.name}}
    )
    try:
        findings = run_trial(storage_cluster, [GOOD.name], LIMIT, folder).findings
        assert (verdict(findings), "PersistentVolume prepared" in format_findings(findings)) == (
            "not evaluated",
            True,
        )
        assert "claimRef" not in volumes.get("prepared")["spec"]
    finally:
        volumes.delete("prepared")


def test_the_drill_of_the_manual(
    storage_cluster: Cluster, engine: Engine, images: Images, folder: Path, tmp_path: Path
) -> None:
    """Commands stop and taint the node, as on a cluster that k8sha did not create."""
    if not shutil.which("kubectl"):
        pytest.skip("the drill needs kubectl")
    page = (Path(__file__).parents[3] / "docs" / "storage.md").read_text()
    text = next(block for block in page.split("```") if "storage_class:" in block).removeprefix(
        "yaml"
    )
    replacements = {
        "./power off": f"{engine.name} kill",
        "./power on": f"{engine.name} start",
        "worker-3": worker(storage_cluster),
        "ceph-block": GOOD.name,
    }
    for old, new in replacements.items():
        text = text.replace(old, new)
    home, people = Home(tmp_path), {"operator": "An Operator", "approver": "An Approver"}
    home.reuse(storage_cluster)
    drill = {
        "scenario": "A node is lost.",
        "people": people,
        "clusters": {"east": {"provider": "kind"}},
    }
    (home.work / "volume.drill.yaml").write_text(yaml.safe_dump(drill) + text)
    completed = home.run(
        "drill", "run", "volume.drill.yaml", "--cluster", shared_storage.order(images, folder)
    )
    print(completed.stderr, completed.stdout)  # noqa: T201 - the figures
    assert completed.code == 0
    assert "service back" in completed.stderr
    assert "RPO <= 0 s, measured [0, 0] s" in completed.stdout
    assert out_of_service.KEY not in taint_keys(storage_cluster)


@pytest.mark.skipif(
    "K8SHA_TEST_FORCED_DETACH" not in os.environ,
    reason="takes 8 minutes: set K8SHA_TEST_FORCED_DETACH",
)
def test_a_long_limit_waits_for_the_forced_detach(storage_cluster: Cluster, folder: Path) -> None:
    judge = run_trial(storage_cluster, [GOOD.name], 600.0, folder)
    assert verdict(judge.findings) == "passed"
    assert "waited for the forced detach" in format_findings(judge.findings)
    assert (judge.measures[0].lo or 0) > 360
