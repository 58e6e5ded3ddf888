"""SIGKILL in the middle of a trial on real pods: `k8sha recover` takes back what the trial had made and taken."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.mutants import Change, Mutant
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults import lock
from pytest_k8sha.experiments.probes.cluster_health import state_recorder
from tests.kind import csi_rig, kind_clusters, serving_rig
from tests.kind.beside_rig import renamed
from tests.kind.kind_clusters import ROOT, Images
from tests.kind.serving_stage import Stage

HEAD = """
import sys
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.run import RunFolder
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core.settings import Settings

settings, space = Settings.from_environment(), sys.argv[1]
folder = RunFolder.create(settings)
cluster = Cluster(ClusterState.load(settings.fleets / "east"), Registry().get("kind"), run=folder.run,
                  private=folder.private, journal=folder.journal)
"""

WEBHOOK = f"""{HEAD}
from pytest_k8sha.checks.availability.control_plane import admission
from tests.kind.serving_stage import THRESHOLDS
judge = Judge()
admission.check_replica_loss(cluster, [space], THRESHOLDS, judge)
print([f"{{f.subject}}: {{f.seen}}" for f in judge.findings])
"""

IMAGE = f"""{HEAD}
from pytest_k8sha.checks.availability.disruptions import rolling_update
from pytest_k8sha.models.workloads.inventory import read
from tests.kind.serving_stage import THRESHOLDS
judge = Judge()
rolling_update.check_unpullable_image(cluster, read(cluster, [space]), THRESHOLDS, judge)
print([f"{{f.subject}}: {{f.seen}}" for f in judge.findings])
"""

SNAPSHOT = f"""{HEAD}
from pytest_k8sha.experiments.backups.plan import VolumePlan
from pytest_k8sha.systems.csi_snapshots import trial_restore
trial_restore.attempt(cluster, VolumePlan(namespace=space, claim="photos-killed"))
"""


@pytest.fixture
def base(kind_cluster: Cluster, tmp_path: Path) -> Iterator[Path]:
    """A state folder of its own, in which the shared cluster is a kept one."""
    fleets = kind_clusters.settings_in(tmp_path).fleets
    fleets.mkdir(parents=True)
    (fleets / "east").symlink_to(kind_cluster.state.place)
    yield tmp_path
    kind_clusters.recovered(tmp_path)


def killed(base: Path, code: str, space: str, moment: Callable[[], object], what: str) -> None:
    """Runs the trial in another program, and kills that in this moment."""
    log = base / "driver.log"
    env = {**os.environ, "K8SHA_STATE": str(kind_clusters.settings_in(base).state)}
    driver = processes.start(
        [sys.executable, "-c", code, space], log=log, cwd=ROOT, env=env, detached=True
    )
    try:
        eventually(
            lambda: driver.code is not None or moment(), what=what, timeout=300, interval=0.05
        )
        assert driver.code is None, log.read_text()
    finally:
        driver.signal(9)
        driver.wait(10)


def recovered(base: Path) -> None:
    """One `recover` takes back everything, and a second one finds nothing."""
    [found] = kind_clusters.recovered(base)
    assert found.remains == [], found
    assert kind_clusters.recovered(base) == []


def test_a_webhook_that_lost_a_pod(kind_cluster: Cluster, images: Images, base: Path) -> None:
    """The lock is gone, no write of the trial is left, and the webhook has its pods."""
    space = "killed-webhook"
    nodes = [n["metadata"]["name"] for n in kind_cluster.resource("v1", "Node").list()]
    with ThreadPoolExecutor(1) as pool:
        good = Mutant(title="as it should be", checks=["AVL-ALL-000"], name=space, base="admission")
        Stage(kind_cluster, images, nodes * 2, pool).put(good)
    pods, configured = kind_cluster.resource("v1", "Pod"), kind_cluster.resource("v1", "ConfigMap")
    serving_rig.whole(kind_cluster, [space])
    before = {one["metadata"]["name"] for one in configured.list(space)}
    try:
        killed(
            base,
            WEBHOOK,
            space,
            lambda: any(p["metadata"].get("deletionTimestamp") for p in pods.list(space)),
            "a pod of the webhook is being deleted",
        )
        recovered(base)
        assert (
            kind_cluster.resource("coordination.k8s.io/v1", "Lease").find(lock.NAME, lock.NAMESPACE)
            is None
        )
        assert {one["metadata"]["name"] for one in configured.list(space)} == before
        serving_rig.whole(kind_cluster, [space])
    finally:
        hooks = kind_cluster.resource(
            "admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration"
        )
        for one in hooks.list():
            if space in str(one["webhooks"]):
                hooks.delete(one["metadata"]["name"])
        kind_cluster.delete_namespace(space, wait=False)


def test_an_update_that_hangs_on_its_image(
    kind_cluster: Cluster, images: Images, base: Path
) -> None:
    """The templates are as they were, every pod of them is ready, and the lock is gone."""
    space = "killed-image"
    nodes = [n["metadata"]["name"] for n in kind_cluster.resource("v1", "Node").list()]
    with ThreadPoolExecutor(1) as pool:
        good = Mutant(title="as it should be", checks=["AVL-ALL-000"], name=space, base="serving")
        Stage(kind_cluster, images, nodes * 2, pool).put(good)

    def templates() -> dict[str, object]:
        found = serving_rig.whole(kind_cluster, [space]).scalable
        return {workload.name: workload.spec["template"] for workload in found}

    before, pods = templates(), kind_cluster.resource("v1", "Pod")
    try:
        killed(
            base,
            IMAGE,
            space,
            lambda: any("ImagePull" in state_recorder.trouble(pod) for pod in pods.list(space)),
            "a pod waits for an image that cannot be pulled",
        )
        recovered(base)
        assert templates() == before
        assert (
            kind_cluster.resource("coordination.k8s.io/v1", "Lease").find(lock.NAME, lock.NAMESPACE)
            is None
        )
    finally:
        kind_cluster.delete_namespace(space, wait=False)


def test_a_snapshot_that_was_being_restored(
    kind_cluster: Cluster, images: Images, engine: Engine, space: str, base: Path
) -> None:
    """No snapshot, claim or pod of the trial is left; the volume it looked at is as it was."""
    with csi_rig.storage(kind_cluster, engine):
        own = Change(
            kind="PersistentVolumeClaim",
            name="photos",
            patch={"spec": {"storageClassName": "folders"}},
        )
        good = Mutant(
            title="as it should be",
            checks=["RST-ALL-000"],
            name="killed",
            base="volume",
            patch=[own],
        )
        kind_cluster.apply(renamed(good, ("photos", "gallery"), space, {"shell": images.shell}))
        pods, claims = (
            kind_cluster.resource("v1", "Pod"),
            kind_cluster.resource("v1", "PersistentVolumeClaim"),
        )
        eventually(
            lambda: all(map(is_ready, pods.list(space))), what="the files are there", timeout=300
        )
        killed(
            base,
            SNAPSHOT,
            space,
            lambda: len(claims.list(space)) > 1,
            "the restored claim is there",
        )
        recovered(base)
        eventually(
            lambda: [
                one["metadata"]["name"] for kind in (pods, claims) for one in kind.list(space)
            ],
            what="only the gallery and its claim are there",
            timeout=120,
            accept=lambda names: not any(name.startswith("k8sha-") for name in names),
        )
        snapshots = kind_cluster.resource("snapshot.storage.k8s.io/v1", "VolumeSnapshot")
        eventually(lambda: not snapshots.list(space), what="no snapshot is left", timeout=120)
        assert [one["metadata"]["name"] for one in claims.list(space)] == ["photos-killed"]
        kind_cluster.delete_namespace(space)
