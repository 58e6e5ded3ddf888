"""Snapshots of volumes on a real API with the kinds of the snapshot controller, whose part the test plays."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.cleanup.sweep import Sweep
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.model import Run, Verdict, nonce
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups import helper_pod
from pytest_k8sha.experiments.backups.plan import VolumePlan
from pytest_k8sha.systems.csi_snapshots import SYSTEM as CSI_SNAPSHOTS_SYSTEM
from pytest_k8sha.systems.csi_snapshots import snapshots as csi_snapshots
from tests.integration.helpers import statuses
from tests.integration.helpers.statuses import defined

LEFT = {
    "apiVersion": csi_snapshots.API,
    "kind": "VolumeSnapshot",
    "metadata": {"name": "maps-last", "namespace": "archive"},
    "spec": {"volumeSnapshotClassName": "nightly", "source": {"persistentVolumeClaimName": "maps"}},
    "status": {"readyToUse": True, "creationTime": "${old}"},
}
"""The last snapshot of a claim that was deleted."""
GOOD = Mutant(title="as it should be", checks=["RST-ALL-000"], name="good", overlay=[LEFT])
PLAN = VolumePlan(namespace="archive", claim="books", keep=2)


@pytest.fixture(scope="module")
def cluster(local_cluster: Any, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """The local cluster with the kinds of snapshots, for the time of these tests."""
    run = Run("r-snapshots", "test", 2**31)
    cluster = Cluster(
        local_cluster.state, LocalProvider(), run=run, private=tmp_path_factory.mktemp("private")
    )
    with defined(cluster, CSI_SNAPSHOTS_SYSTEM.fixtures / "crd.yaml"):
        yield cluster


def kept(cluster: Cluster, mutant: Mutant) -> AbstractContextManager[None]:
    """The set-up with the mutant's changes, and with the status that a controller would write."""
    now = clock.wall()
    times = {"now": now, "yesterday": now - timedelta(hours=23), "old": now - timedelta(hours=72)}
    values = {name: moment.strftime("%Y-%m-%dT%H:%M:%SZ") for name, moment in times.items()}
    return statuses.kept(cluster, mutant, CSI_SNAPSHOTS_SYSTEM.fixtures / "good.yaml", values)


def judged(cluster: Cluster) -> Judge:
    judge = Judge()
    csi_snapshots.snapshots(judge, cluster, [PLAN], clock.epoch())
    return judge


@pytest.mark.proof
def test_good_snapshots_pass(cluster: Cluster) -> None:
    """Two that can be used, one of today; without a plan the claim is judged as well, since it was snapshotted, and
    held to what is promised. One that was deleted is not."""
    with kept(cluster, GOOD):
        judge = judged(cluster)
        assert judge.conclude()[0] is Verdict.PASSED, judge.findings
        for rpo, verdict in ((None, Verdict.PASSED), (0.0, Verdict.FAILED)):
            judge = Judge()
            csi_snapshots.snapshots(judge, cluster, [], clock.epoch() + 60, rpo)
            assert [(f.subject, f.verdict) for f in judge.findings] == [
                ("claim archive/books", verdict),
                ("claim archive/maps", Verdict.NOT_EVALUATED),
            ], judge.findings


def provided(cluster: Cluster, space: str, claim: str, name: str) -> None:
    """Plays the part of a storage system whose class keeps volumes: makes one for a claim, which is bound to it."""
    claims = cluster.resource("v1", "PersistentVolumeClaim")
    there = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "name": claim, "namespace": space}
    there["uid"] = claims.get(claim, space)["metadata"]["uid"]
    spec = {
        "capacity": {"storage": "1Gi"},
        "accessModes": ["ReadWriteOnce"],
        "persistentVolumeReclaimPolicy": "Retain",
        "storageClassName": "keeps",
        "claimRef": there,
        "csi": {"driver": "csi.example.com", "volumeHandle": name},
    }
    cluster.resource("v1", "PersistentVolume").create({"metadata": {"name": name}, "spec": spec})
    eventually(
        lambda: claims.get(claim, space)["spec"].get("volumeName") == name,
        what="it is bound",
        timeout=60,
    )


CLAIM: dict[str, Any] = {
    "accessModes": ["ReadWriteOnce"],
    "storageClassName": "keeps",
    "resources": {"requests": {"storage": "1Gi"}},
}


def test_a_trial_leaves_no_disk_and_no_snapshot(cluster: Cluster) -> None:
    """Their classes keep both. What was made for a trial is let go before its object is deleted: by the trial, and by
    the clean-up after a run that was killed. Somebody's volume that a claim was given stays as it is."""
    claims, volumes = (
        cluster.resource("v1", kind) for kind in ("PersistentVolumeClaim", "PersistentVolume")
    )
    snapshots, contents = (
        cluster.resource(csi_snapshots.API, f"VolumeSnapshot{kind}") for kind in ("", "Content")
    )
    space = cluster.create_namespace("trials")
    made: list[str] = []

    def volume(claim: str, name: str = "") -> None:
        made.append(name or f"pvc-{claims.get(claim, space)['metadata']['uid']}")
        provided(cluster, space, claim, made[-1])

    with helper_pod.temporary_object(
        claims, {"metadata": {"name": "trial"}, "spec": CLAIM}, space
    ) as claim:
        volume(claim)
    with helper_pod.temporary_object(
        claims, {"metadata": {"name": "given"}, "spec": CLAIM}, space
    ) as claim:
        volume(claim, nonce("somebodys"))
    wanted = {
        "metadata": {"name": "trial"},
        "spec": {"source": {"persistentVolumeClaimName": "books"}},
    }
    with helper_pod.temporary_object(snapshots, wanted, space) as snapshot:
        uid = snapshots.get(snapshot, space)["metadata"]["uid"]
        content = f"snapcontent-{uid}"
        spec = {
            "deletionPolicy": "Retain",
            "driver": "csi.example.com",
            "source": {"volumeHandle": "books"},
            "volumeSnapshotRef": {"name": snapshot, "namespace": space, "uid": uid},
        }
        contents.create({"metadata": {"name": content}, "spec": spec})
        status = {"status": {"boundVolumeSnapshotContentName": content}}
        snapshots.patch(snapshot, status, space, subresource="status")
    claims.create({"metadata": {"name": "killed"}, "spec": CLAIM}, space)
    volume("killed")
    remains: list[str] = []
    Sweep(cluster, [], remains, dry_run=False).run([{"path": f"/api/v1/namespaces/{space}"}])
    policies = [volumes.get(name)["spec"]["persistentVolumeReclaimPolicy"] for name in made]
    policies.append(contents.get(content)["spec"]["deletionPolicy"])
    for name in made:
        volumes.delete(name)
    contents.delete(content)
    assert (policies, remains) == (["Delete", "Retain", "Delete", "Delete"], [])


def test_nothing_to_look_at_is_no_pass(cluster: Cluster, tmp_path: Path) -> None:
    """Neither a snapshot nor a claim that the plan names."""
    with pytest.raises(NotEvaluated, match="no claim was ever snapshotted"):
        csi_snapshots.snapshots(Judge(), cluster, [], clock.epoch())
