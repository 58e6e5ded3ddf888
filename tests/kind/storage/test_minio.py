"""Real MinIO servers on kind lose one member and then two: a good set-up, its mutants, a killed run and the drill."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.kube.streaming.execute import execute
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults.stopped_containers import SUFFIX
from pytest_k8sha.systems.minio import SYSTEM, server_loss
from pytest_k8sha.systems.minio.discovery import discover
from tests import detection, minio_server
from tests.integration.helpers.commands import Home, kill
from tests.kind import serving_rig
from tests.kind.kind_clusters import Images
from tests.kind.serving_rig import format_findings, verdict
from tests.matrix import Matrix

CHECK = "AVL-STO-006"
MUTANTS = mutants.load([SYSTEM.fixtures / "mutants" / "minio-servers"])
GOOD = Mutant(title="the good set-up", checks=["AVL-ALL-000"], name="minio-good")


@pytest.fixture(scope="module")
def image(kind_cluster: Cluster) -> str:
    return minio_server.provided("image")


@contextmanager
def deployed(cluster: Cluster, mutant: Mutant, image: str) -> Iterator[str]:
    """Provides the namespace of a set-up, once all of its drives are online."""
    namespace = mutant.name
    cluster.apply(
        mutant.changed(
            manifests.load(
                [bundled("fixtures", "workloads", "minio.yaml")],
                {"minio": image, "space": namespace},
            )
        )
    )
    try:
        serving_rig.whole(cluster, [namespace], timeout=400)
        await_health(cluster, namespace)
        yield namespace
    finally:
        cluster.delete_namespace(namespace, wait=False)


def await_health(cluster: Cluster, namespace: str) -> None:
    def problems() -> list[str]:
        deployments, errors = discover(cluster, [namespace])
        return [
            *map(str, errors.values()),
            *(text for minio in deployments for text in minio.layout.unhealthy),
        ]

    eventually(
        problems,
        what="all drives are online",
        timeout=240,
        interval=2,
        accept=lambda found: not found,
    )


def leftovers(cluster: Cluster, namespace: str) -> list[str]:
    """Returns stopped containers, and the test's files on the drives and in the memory of the pods."""
    pods = cluster.resource("v1", "Pod").list(namespace)
    stopped = [name_of(pod) for pod in pods if SUFFIX in pod["spec"]["containers"][0]["image"]]
    command = ["sh", "-c", "ls -d /data/*/k8sha* /dev/shm/k8sha* 2> /dev/null"]
    return stopped or [
        path
        for pod in pods
        for path in execute(cluster.client, name_of(pod), namespace, command).stdout.split()
    ]


def home_with(cluster: Cluster, folder: Path) -> Home:
    """Returns a user for whom the cluster is one that `k8sha up` keeps."""
    home = Home(folder)
    home.reuse(cluster)
    return home


def order(cluster: Cluster, images: Images) -> str:
    return images.order("east", nodes=cluster.state.options["nodes"])


@pytest.fixture(scope="class")
def namespace(kind_cluster: Cluster, image: str) -> Iterator[str]:
    with deployed(kind_cluster, GOOD, image) as name:
        yield name


class TestFourServers:
    def test_one_command_shows_that_no_object_is_lost(
        self, kind_cluster: Cluster, images: Images, namespace: str, tmp_path: Path, matrix: Matrix
    ) -> None:
        """Writes stop without their quorum, reads do not, and the password reaches no file of the run."""
        home = home_with(kind_cluster, tmp_path)
        options = [
            "--cluster",
            order(kind_cluster, images),
            "--namespace",
            namespace,
            "--impact",
            "disrupt",
        ]
        completed = home.run("run", CHECK, *options, "--out", "out")
        assert completed.code == 0, completed.stdout + completed.stderr
        (record,) = (home.work / "out").rglob("record.jsonl")
        (result,) = (
            line["data"]
            for line in map(json.loads, record.read_text().splitlines())
            if line["kind"] == "result"
        )
        seen = {
            finding["subject"].partition(": ")[2]: finding.get("seen", "")
            for finding in result["findings"]
        }
        print(*seen.items(), result["measures"], sep="\n")  # noqa: T201 - the figures
        matrix.put(CHECK, "minio-servers/good", result["verdict"])
        assert result["verdict"] == "passed"
        assert (
            "2 of 4 drives were online, and writes need 3 (EC:2), so this is correct"
            in seen["writes, two servers lost"]
        )
        assert "the objective is 60 s" in seen["reads, two servers lost"]
        for phase in ("one server lost", "two servers lost", "after the restart"):
            assert "0 lost" in seen[f"objects, {phase}"]
        files = [path for path in tmp_path.rglob("*") if path.is_file()]
        assert [path for path in files if b"@password" in path.read_bytes()] == []
        assert leftovers(kind_cluster, namespace) == []

    def test_recover_restarts_the_servers_and_removes_the_bucket(
        self, kind_cluster: Cluster, images: Images, namespace: str, tmp_path: Path
    ) -> None:
        await_health(kind_cluster, namespace)
        home, pods = home_with(kind_cluster, tmp_path), kind_cluster.resource("v1", "Pod")
        run = home.start(
            "run",
            CHECK,
            "--cluster",
            order(kind_cluster, images),
            "--namespace",
            namespace,
            "--impact",
            "disrupt",
        )
        try:
            eventually(
                lambda: (
                    run.code is not None
                    or json.dumps(pods.get("objects-2", namespace)["spec"]).count(SUFFIX)
                ),
                what="the second server is stopped",
                timeout=400,
            )
            assert run.code is None, home.log.read_text()
        finally:
            if run.code is None:
                kill(run, group=True)
        assert leftovers(kind_cluster, namespace) == ["objects-2", "objects-3"]
        completed = home.run("recover")
        assert completed.code == 0, completed.stdout + completed.stderr
        serving_rig.whole(kind_cluster, [namespace])
        assert leftovers(kind_cluster, namespace) == []


@pytest.mark.parametrize("mutant", MUTANTS.values(), ids=lambda mutant: str(mutant.name))
def test_the_mutant_fails(
    mutant: Mutant, kind_cluster: Cluster, image: str, tmp_path: Path, matrix: Matrix
) -> None:
    with deployed(kind_cluster, mutant, image) as namespace:
        judge = Judge()
        server_loss.lose_servers(kind_cluster, judge, [namespace], 30.0, tmp_path)
        print(format_findings(judge.findings), *judge.measures, sep="\n")  # noqa: T201 - the figures
        matrix.put(CHECK, f"minio-servers/{mutant.name}", verdict(judge.findings))
        detection.assert_detected(mutant, {CHECK: judge})
        assert [finding for finding in judge.findings if finding.verdict == "inconclusive"] == []
        assert leftovers(kind_cluster, namespace) == []


def test_the_bundled_drill(
    kind_cluster: Cluster, images: Images, image: str, tmp_path: Path
) -> None:
    """Uploads continue within the RTO when a server is killed, and none is lost."""
    home = home_with(kind_cluster, tmp_path)
    text = bundled("fixtures", "drills", "storage-server.drill.yaml").read_text()
    text = text.replace("localhost/k8sha/minio:2", image).replace("../", f"{bundled('fixtures')}/")
    (home.work / "storage.drill.yaml").write_text(text)
    completed = home.run(
        "drill", "run", "storage.drill.yaml", "--cluster", order(kind_cluster, images)
    )
    print(completed.stderr, completed.stdout)  # noqa: T201 - the figures
    assert completed.code == 0
    assert "kill took effect on Pod drill-objects/objects-3" in completed.stderr
    assert "RPO <= 0 s, measured [0, 0] s" in completed.stdout
    assert kind_cluster.resource("v1", "Namespace").find("drill-objects") is None
