"""The database trials on a cluster that is not kind to k8sha, where Chaos Mesh kills and partitions the primary."""

from __future__ import annotations

from pathlib import Path

from pytest_k8sha.clusters.providers.kind.command import Kind
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.results import load
from pytest_k8sha.systems.postgres import SYSTEM
from tests.integration.helpers.commands import Home
from tests.kind import stateful_rig
from tests.kind.chaos_mesh import mesh_rig
from tests.kind.chaos_mesh.mesh_rig import Stage
from tests.kind.databases import database_trials

PATRONI = database_trials.good("mesh-patroni", "good")
UNFENCED = stateful_rig.MUTANTS["trials/pg-retries-outlast-lock"]


def test_a_fenced_primary_passes_and_an_unfenced_one_splits(
    stage: Stage, postgres_image: str, tmp_path: Path
) -> None:
    ground, cluster = stage.ground, stage.cluster

    def run(namespace: str, *checks: str) -> dict[str, set[str]]:
        """Returns the verdict and the cause codes of each check."""
        out = tmp_path / namespace
        Home(tmp_path).run(
            "run", *checks, "--cluster", ground.order, "--namespace", namespace, "--out", out
        )
        return {
            result.name: {
                str(result.verdict),
                *(f.code for f in result.findings if f.verdict is Verdict.FAILED),
            }
            for result in load([out / "record.jsonl"]).results
        }

    Kind(ground.engine).load(ground.name, postgres_image, ground.nodes)
    try:
        for setup in (PATRONI, UNFENCED):
            database_trials.deploy(cluster, SYSTEM.fixtures, setup, {"postgres": postgres_image})
        stateful_rig.ready(cluster, [PATRONI])
        database_trials.await_replication(cluster, UNFENCED.name)
        assert run(PATRONI.name, "AVL-DBS-002", "AVL-DBS-011") == {
            "AVL-DBS-002": {"passed"},
            "AVL-DBS-011": {"passed"},
        }
        assert {"failed", "split-brain", "writes-lost"} <= run(UNFENCED.name, "AVL-DBS-011")[
            "AVL-DBS-011"
        ]
        assert mesh_rig.objects(cluster) == []
    finally:
        for setup in (PATRONI, UNFENCED):
            cluster.delete_namespace(setup.name, wait=False)
