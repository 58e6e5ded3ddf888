"""Fixtures that the restore checks share, so that each backup is read once and the cluster is restored once."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

LOCK_TTL = 900.0
"""Seconds until the lock of a drill expires, if its process is killed."""

if TYPE_CHECKING:
    from pytest_k8sha import Cluster, Fleet
    from pytest_k8sha.checks.restore.manifests import BackupInspection
    from pytest_k8sha.experiments.backups.plan import EtcdPlan, Plan
    from pytest_k8sha.systems.etcd.restore_result import Drill, ExaminedSnapshot
    from pytest_k8sha.systems.s3.checks import StoredBackups
    from pytest_k8sha.systems.velero.archive import Stored
    from pytest_k8sha.systems.velero.restore_plan_sections import VeleroPlan


@pytest.fixture
def namespaces(request: pytest.FixtureRequest) -> list[str]:
    """The namespaces whose claims are checked; empty for all non-system namespaces."""
    from pytest_k8sha.plugin.recording.teams import namespaces_of_test

    return namespaces_of_test(request)


@pytest.fixture(scope="session")
def etcd_snapshot(cluster: Cluster, restore_plan: Plan, private_folder: Path) -> ExaminedSnapshot:
    """The snapshot that the plan names, or a new one, after a trial restore outside the cluster."""
    from pytest_k8sha.clusters.providers.local.programs import EtcdTools
    from pytest_k8sha.core.errors import NotEvaluated
    from pytest_k8sha.core.model import nonce
    from pytest_k8sha.core.settings import Settings
    from pytest_k8sha.systems.etcd import restore, snapshot

    place = private_folder / nonce("trial")
    place.mkdir(mode=0o700)
    path = restore_plan.etcd.snapshot
    if path is not None:
        tools = EtcdTools(Settings.from_environment(), cluster.capabilities.version.lstrip("v"))
        return restore.examine(tools, path, place, cluster.guard.journal)
    try:
        storage = cluster.storage
    except NotEvaluated as error:
        raise NotEvaluated(
            f"no restore plan names a snapshot, and none can be taken: {error}"
        ) from error
    path = private_folder / "snapshot.db"
    snapshot.take(storage, path)
    return restore.examine(storage.tools, path, place, cluster.guard.journal)


def run_drill(cluster: Cluster, plan: EtcdPlan, namespace: str, folder: Path) -> Drill:
    """Runs the drill under the cluster lock. Otherwise a concurrent experiment would be blamed for the loss of every
    member, and the drill for its fault."""
    from contextlib import ExitStack, suppress

    from pytest_k8sha.core.errors import K8shaError
    from pytest_k8sha.experiments.faults.lock import ClusterLock
    from pytest_k8sha.systems.etcd import restore

    lock = ExitStack()
    lock.enter_context(ClusterLock(cluster, "restore of etcd", LOCK_TTL))
    try:
        return restore.run(cluster, plan, namespace, folder)
    finally:
        with suppress(
            K8shaError
        ):  # after a failed restore the API may not respond, which the checks report
            lock.close()


@pytest.fixture(scope="session")
def etcd_drill(cluster: Cluster, restore_plan: Plan, private_folder: Path) -> Iterator[Drill]:
    """The result of one etcd restore of this cluster, as the plan specifies. All etcd restore checks share it."""
    from contextlib import suppress

    from pytest_k8sha.core.errors import K8shaError

    namespace = cluster.create_namespace("k8sha-restore")
    try:
        drill = run_drill(cluster, restore_plan.etcd, namespace, private_folder)
    except BaseException:
        with suppress(K8shaError):  # report the drill's error, not the failed cleanup
            cluster.delete_namespace(namespace, wait=False)
        raise
    yield drill
    with suppress(
        K8shaError
    ):  # after a failed restore the API may not respond; leftovers are reported at the end
        cluster.delete_namespace(namespace, wait=False)


@pytest.fixture(scope="session")
def manifest_backup(cluster: Cluster, restore_plan: Plan, private_folder: Path) -> BackupInspection:
    """The manifest backup that the plan names, or a new one, and the cluster's current objects."""
    from pytest_k8sha.checks.restore import manifests
    from pytest_k8sha.core.errors import NotEvaluated

    if cluster.is_read_only and "manifests" not in restore_plan.model_fields_set:
        # Creating one would copy every Secret of a live cluster to this machine.
        remedy = "manifests: {backup: FILE}, or manifests: {} to create one for the checks"
        raise NotEvaluated("no restore plan names a manifest backup", remedy=remedy)
    return manifests.subject(cluster, restore_plan.manifests, private_folder)


@pytest.fixture(scope="session")
def object_stores(restore_plan: Plan) -> list[StoredBackups]:
    """The stores that the plan names, each read once."""
    from pytest_k8sha.systems.s3 import checks

    return checks.look(restore_plan.object_stores)


@pytest.fixture(scope="session")
def velero_plan(restore_plan: Plan) -> VeleroPlan:
    """The ``velero`` section of the plan."""
    from pytest_k8sha.core.errors import NotEvaluated

    plan: VeleroPlan | None = restore_plan.velero
    if plan is None:
        raise NotEvaluated(
            "no restore plan names Velero", remedy="velero: {store: …, namespaces: […]}"
        )
    return plan


@pytest.fixture(scope="session")
def velero_backup(velero_plan: VeleroPlan, private_folder: Path) -> Stored:
    """The Velero backup that the plan names, read from its store."""
    from pytest_k8sha.systems.velero import archive

    return archive.read(velero_plan, private_folder)


@pytest.fixture
def other_cluster(
    cluster: Cluster, fleet: Fleet, velero_plan: VeleroPlan, request: pytest.FixtureRequest
) -> Cluster:
    """The cluster to restore the backup into: the fleet cluster that the plan names, or a new local one if
    the plan requests it and this machine has Velero."""
    from pytest_k8sha.core.errors import NotEvaluated, UsageError
    from pytest_k8sha.core.settings import Settings
    from pytest_k8sha.systems.velero import server

    if velero_plan.other_cluster == cluster.name:
        raise UsageError(
            "otherCluster in the restore plan is the cluster that was backed up", value=cluster.name
        )
    if velero_plan.other_cluster:
        return fleet[velero_plan.other_cluster]
    if velero_plan.new_cluster is None:
        raise NotEvaluated(
            "the plan does not request a restore into another cluster",
            remedy="velero: {newCluster: {}}, or {otherCluster: NAME} for a cluster of the fleet",
        )
    server.programs(Settings.from_environment())
    scratch: Cluster = request.getfixturevalue("scratch")
    return scratch
