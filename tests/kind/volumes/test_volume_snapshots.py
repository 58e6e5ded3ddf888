"""Snapshots of real volumes by a CSI driver: one that is taken now restores, and storage that forgets files is seen."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Change, Mutant
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups.plan import RestorePlan, VolumePlan
from pytest_k8sha.experiments.probes.cluster_health.control_plane import server_time
from pytest_k8sha.systems.csi_snapshots import SYSTEM as CSI_SNAPSHOTS_SYSTEM
from pytest_k8sha.systems.csi_snapshots import snapshots as csi_snapshots
from pytest_k8sha.systems.csi_snapshots import trial_restore as volume_snapshots
from tests import detection
from tests.kind import csi_rig
from tests.kind.beside_rig import renamed
from tests.kind.kind_clusters import Images
from tests.kind.serving_rig import format_findings, verdict
from tests.matrix import Matrix

MUTANTS = mutants.load([CSI_SNAPSHOTS_SYSTEM.fixtures / "mutants" / "snapshot-trials"])
GOOD = Mutant(
    title="as it should be",
    checks=["RST-ALL-000"],
    name="good",
    base="volume",
    patch=[
        Change(
            kind="PersistentVolumeClaim",
            name="photos",
            patch={"spec": {"storageClassName": "folders"}},
        )
    ],
)


@pytest.fixture(scope="module")
def space(kind_cluster: Cluster, images: Images, engine: Engine) -> Iterator[str]:
    """A namespace with a gallery on storage of each sort."""
    with csi_rig.storage(kind_cluster, engine):
        name = kind_cluster.create_namespace("snapshots")
        for mutant in (GOOD, *MUTANTS.values()):
            kind_cluster.apply(
                renamed(mutant, ("photos", "gallery"), name, {"shell": images.shell})
            )
        pods = kind_cluster.resource("v1", "Pod")
        eventually(
            lambda: all(map(is_ready, pods.list(name))), what="the files are there", timeout=300
        )
        yield name
        # The storage waits for all that was made of it.
        kind_cluster.delete_namespace(name, wait=False)


def judged(cluster: Cluster, space: str, mutant: Mutant) -> Judge:
    judge = Judge(rule="restores")
    volume = VolumePlan(namespace=space, claim=f"photos-{mutant.name}")
    volume_snapshots.check_snapshots_restore(cluster, RestorePlan(volumes=[volume]), judge)
    return judge


def test_a_snapshot_restores(kind_cluster: Cluster, space: str, matrix: Matrix) -> None:
    """Taken, restored beside its source, and equal to it; nothing of the trial is left."""
    found = judged(kind_cluster, space, GOOD).findings
    matrix.put("RST-VOL-003", "snapshot-trials/good", verdict(found))
    assert verdict(found) == "passed", format_findings(found)
    for api, kind in (
        (csi_snapshots.API, "VolumeSnapshot"),
        ("v1", "PersistentVolumeClaim"),
        ("v1", "Pod"),
    ):
        left = kind_cluster.resource(api, kind)
        eventually(
            lambda left=left: [o["metadata"]["name"] for o in left.list(space)],  # type: ignore[misc]
            what=f"no {kind} of the trial is left",
            timeout=300,
            accept=lambda names: not any(name.startswith("k8sha-") for name in names),
        )


@pytest.mark.parametrize("mutant", MUTANTS.values(), ids=lambda mutant: str(mutant.name))
def test_the_mutant_fails(
    mutant: Mutant, kind_cluster: Cluster, space: str, matrix: Matrix
) -> None:
    """The snapshot is ready to use, the new claim is bound, and its files are not there."""
    found = judged(kind_cluster, space, mutant).findings
    matrix.put("RST-VOL-003", f"snapshot-trials/{mutant.name}", verdict(found))
    assert verdict(found) == "failed", format_findings(found)
    detection.assert_detected(
        mutant, {"RST-VOL-003": found}, {f"{space}/photos-{mutant.name}": "shop/photos"}
    )


def test_snapshots_of_a_real_controller_are_judged(kind_cluster: Cluster, space: str) -> None:
    """One that its controller made ready passes, and is one too few where two are wanted."""
    snapshots = kind_cluster.resource(csi_snapshots.API, "VolumeSnapshot")
    source = {"persistentVolumeClaimName": "photos-good"}
    snapshots.create({"metadata": {"name": "nightly"}, "spec": {"source": source}}, space)
    eventually(
        lambda: (snapshots.get("nightly", space).get("status") or {}).get("readyToUse"),
        what="it is ready",
        timeout=300,
    )
    for keep, wanted in ((1, "passed"), (2, "failed")):
        judge, plan = Judge(), VolumePlan(namespace=space, claim="photos-good", keep=keep)
        csi_snapshots.snapshots(judge, kind_cluster, [plan], server_time(kind_cluster))
        assert verdict(judge.findings) == wanted, format_findings(judge.findings)
