"""The database checks with the real CloudNativePG operator: failovers, partitions, and backups to a real MinIO."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.availability.stateful import database_leader_loss
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.checks.restore.coverage.checks import check_coverage
from pytest_k8sha.checks.restore.coverage.recovery_points import TABLE as RECOVERY_POINTS
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.kubernetes.well_known_labels import CONTROL_PLANE
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups.plan import RestorePlan
from pytest_k8sha.experiments.databases import faults
from pytest_k8sha.experiments.databases.failover_verdict import TABLE
from pytest_k8sha.experiments.databases.operators import primary_of
from pytest_k8sha.experiments.probes import traffic_thresholds
from pytest_k8sha.systems.cloudnativepg import SYSTEM
from pytest_k8sha.systems.cloudnativepg.checks import GROUP, check_backups
from tests import third_party
from tests.kind import serving_rig, stateful_rig
from tests.kind.databases import database_trials
from tests.kind.databases.database_trials import CHECKS, Trials, figure
from tests.kind.serving_rig import format_findings, verdict
from tests.matrix import Matrix

API = f"{GROUP}/v1"
GOOD, ARCHIVE = (
    database_trials.good("cnpg-good", "cluster"),
    database_trials.good("cnpg-archive", "archive"),
)
(NOT_FENCED,) = mutants.load([SYSTEM.fixtures / "mutants" / "trials"]).values()

UNUSED_KINDS = (
    "ClusterImageCatalog",
    "Database",
    "DatabaseRole",
    "FailoverQuorum",
    "ImageCatalog",
    "Pooler",
    "Publication",
    "Subscription",
)
"""The operator watches these kinds too. The tests create none of them, so they need no schema."""


def definition(kind: str) -> dict[str, Any]:
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "schema": schema,
        "subresources": {"status": {}},
    }
    names, scope = (
        {"kind": kind, "plural": f"{kind.lower()}s"},
        "Cluster" if "Cluster" in kind else "Namespaced",
    )
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{names['plural']}.{GROUP}"},
        "spec": {"group": GROUP, "names": names, "scope": scope, "versions": [version]},
    }


@pytest.fixture(scope="module")
def cluster(three_nodes: Cluster) -> Iterator[Cluster]:
    """The cluster with the operator."""
    definitions = [
        *manifests.load([third_party.data("crds/cloudnative-pg.yaml")], {}),
        *map(definition, UNUSED_KINDS),
    ]
    image = database_trials.image("cloudnativepg")
    three_nodes.load_image(image)
    objects = [
        *definitions,
        *manifests.load([SYSTEM.fixtures / "operator.yaml"], {"operator": image}),
    ]
    try:
        three_nodes.apply(objects)
        serving_rig.whole(three_nodes, ["cnpg-system"])
        yield three_nodes
    finally:
        for one in reversed(objects):
            meta = one["metadata"]
            three_nodes.resource(one["apiVersion"], one["kind"]).delete(
                meta["name"], meta.get("namespace", ""), missing_ok=True
            )


def await_healthy(cluster: Cluster, namespace: str) -> None:
    """Waits until all instances of each Cluster are ready, and no switchover is in progress."""

    def healthy() -> bool:
        for database in cluster.resource(API, "Cluster").list(namespace):
            status = database.get("status") or {}
            assert status.get("phase") == "Cluster in healthy state", status.get("phase")
            assert status.get("readyInstances") == database["spec"]["instances"]
            assert status["currentPrimary"] == status["targetPrimary"]
        return True

    eventually(healthy, what=f"the Clusters in {namespace} are healthy", timeout=900, interval=2)


@contextmanager
def deployed(cluster: Cluster, setups: list[Mutant], **images: str) -> Iterator[None]:
    for image in images.values():
        cluster.load_image(image)
    try:
        for setup in setups:
            database_trials.deploy(cluster, SYSTEM.fixtures, setup, images)
        for setup in setups:
            await_healthy(cluster, str(setup.name))
        yield
    finally:
        for setup in setups:
            cluster.delete_namespace(str(setup.name), wait=False)


def move_primary_to_worker(cluster: Cluster, namespace: str) -> None:
    """Requests a switchover, as ``kubectl cnpg promote`` does, if the primary is on the control plane node."""
    await_healthy(cluster, namespace)
    database = stateful_rig.system(cluster, namespace)
    nodes = cluster.resource("v1", "Node")
    pods = [
        pod
        for pod in database.pods()
        if CONTROL_PLANE not in labels_of(nodes.get(pod["spec"]["nodeName"]))
    ]
    on_workers = [pod["metadata"]["name"] for pod in pods]
    if primary_of(database) not in on_workers:
        now = f"{clock.wall():%Y-%m-%dT%H:%M:%S.%fZ}"
        status = {
            "targetPrimary": on_workers[0],
            "targetPrimaryTimestamp": now,
            "phase": "Switchover in progress",
        }
        cluster.resource(API, "Cluster").patch(
            database.name, {"status": status}, namespace, subresource="status"
        )
        await_healthy(cluster, namespace)
    database_trials.await_replication(cluster, namespace)


class TestFaults:
    @pytest.fixture(scope="class")
    @classmethod
    def trials(
        cls, cluster: Cluster, postgres_image: str, tmp_path_factory: pytest.TempPathFactory
    ) -> Iterator[Trials]:
        with deployed(cluster, [GOOD, NOT_FENCED], postgres=postgres_image):
            yield Trials(cluster, [GOOD], tmp_path_factory.mktemp("cnpg"), "75s")

    @pytest.mark.parametrize("check", [check for check in CHECKS if check != "AVL-DBS-011"])
    def test_synchronous_replication_loses_nothing(
        self, check: str, trials: Trials, matrix: Matrix
    ) -> None:
        """A primary that reaches no replica stops acknowledging writes, and is not replaced while its pod is ready."""
        await_healthy(trials.cluster, str(GOOD.name))
        result, text = trials.verdict(check, str(GOOD.name))
        if check == "AVL-DBS-009":
            assert trials.codes(check, str(GOOD.name)) == {"writes-not-resumed"}, text
        else:
            matrix.put(check, "trials/good", result)
            assert result == "passed", text

    @pytest.mark.parametrize("fault", [faults.FROM_BOTH, faults.WITH_NODE])
    def test_an_isolated_primary_is_replaced_without_loss(
        self, fault: str, trials: Trials, tmp_path: Path
    ) -> None:
        """These are the two faults of AVL-DBS-011. The first may move the primary to the control plane node, which
        cannot be partitioned, so they are injected separately. A node is NotReady only after 50 s."""
        move_primary_to_worker(trials.cluster, str(GOOD.name))
        judge, threshold = (
            Judge(rule="AVL-DBS-011"),
            traffic_thresholds.read(["leader within 120s"])["leader"],
        )
        databases = trials.databases(str(GOOD.name))
        database_leader_loss.lose(
            trials.cluster, judge, databases, threshold, tmp_path, action=fault
        )
        for row in judge.tables.get(TABLE, []):
            figure(" | ".join(map(str, row.values())))
        assert verdict(judge.findings) == "passed", format_findings(judge.findings)
        assert len(judge.tables[TABLE]) == 1

    def test_no_table_is_left(self, trials: Trials) -> None:
        assert (
            stateful_rig.leftover_tables(stateful_rig.system(trials.cluster, str(GOOD.name))) == []
        )

    def test_a_primary_that_is_not_fenced_splits(self, trials: Trials, matrix: Matrix) -> None:
        """When its node is NotReady, the operator promotes the replica, and the old primary still accepts writes."""
        own, name = (
            Trials(trials.cluster, [NOT_FENCED], trials.folder, "120s"),
            str(NOT_FENCED.name),
        )
        result, text = own.verdict("AVL-DBS-011", name)
        matrix.put("AVL-DBS-011", f"trials/{name}", result)
        assert own.codes("AVL-DBS-011", name) == {"split-brain", "writes-lost"}, text
        stateful_rig.assert_detected(own, NOT_FENCED)


class TestBackups:
    @pytest.fixture(scope="class", autouse=True)
    @classmethod
    def archive(cls, cluster: Cluster) -> Iterator[None]:
        postgres, minio = (
            database_trials.image("postgres", "barman"),
            database_trials.image("minio", "image"),
        )
        with deployed(cluster, [ARCHIVE], postgres=postgres, minio=minio):
            cluster.wait(cluster.get("deployment/minio", str(ARCHIVE.name)))
            yield

    @staticmethod
    def await_codes(cluster: Cluster, name: str, expected: set[str]) -> str:
        """Waits until AVL-DBS-004 reports exactly these cause codes for a Cluster, or ``passed``."""

        def reported() -> str:
            judge = Judge(rule="AVL-DBS-004")
            cluster.snapshot.forget()
            check_backups(cluster, [str(ARCHIVE.name)], judge)
            findings = [
                finding for finding in judge.findings if finding.subject.endswith(f"/{name}")
            ]
            codes = {f.code if f.verdict is Verdict.FAILED else str(f.verdict) for f in findings}
            assert codes == expected, format_findings(findings)
            return format_findings(findings)

        return eventually(
            reported, what=f"AVL-DBS-004 reports {sorted(expected)}", timeout=300, interval=3
        )

    @staticmethod
    def schedule_backups(cluster: Cluster, name: str) -> None:
        spec = {"cluster": {"name": name}, "schedule": "0 0 2 * * *", "immediate": True}
        metadata = {"name": name, "namespace": ARCHIVE.name}
        cluster.apply(
            [{"apiVersion": API, "kind": "ScheduledBackup", "metadata": metadata, "spec": spec}]
        )

    def test_it_passes_once_a_backup_has_completed(self, cluster: Cluster) -> None:
        """The remedy of the first finding is followed to the letter."""
        reports = partial(self.await_codes, cluster, "archived")
        assert "it has no base backup" in reports({"no-scheduled-backup"})
        self.schedule_backups(cluster, "archived")
        assert "its last successful backup is from" in reports({"passed"})

    def test_a_wrong_key_fails_archiving(self, cluster: Cluster) -> None:
        """The operator reports this Cluster as healthy. It gets no Backup, which would take ten minutes to fail, and
        would block the Backups of other Clusters for that long."""
        text = self.await_codes(cluster, "refused", {"wal-archiving-fails", "no-scheduled-backup"})
        assert "ContinuousArchiving" in text

    @staticmethod
    def await_recovery_point(cluster: Cluster, *, has_backup: bool) -> dict[str, Any]:
        """Waits until the table of RST-COV-001 has, or lacks, a last success for the Cluster `archived`."""

        def row() -> dict[str, Any]:
            judge = Judge(rule="RST-COV-001")
            cluster.snapshot.forget()
            check_coverage(cluster, [str(ARCHIVE.name)], judge, RestorePlan())
            (found,) = [r for r in judge.tables[RECOVERY_POINTS] if "archived" in r["claims"]]
            assert bool(found["last_success"]) is has_backup, found
            assert Verdict.PASSED not in {finding.verdict for finding in judge.findings}
            return found

        return eventually(row, what="the recovery point is current", timeout=180, interval=3)

    def test_a_new_server_name_has_no_recovery_point_until_its_first_backup(
        self, cluster: Cluster
    ) -> None:
        """The MinIO runs in the cluster, so no backup passes."""
        namespace = str(ARCHIVE.name)
        self.schedule_backups(cluster, "archived")
        assert self.await_recovery_point(cluster, has_backup=True)["survives"] == "volume"

        renamed = {"spec": {"backup": {"barmanObjectStore": {"serverName": "archived-2"}}}}
        cluster.resource(API, "Cluster").patch("archived", renamed, namespace)
        self.await_recovery_point(cluster, has_backup=False)

        metadata = {"name": "after-rename", "namespace": namespace}
        spec = {"cluster": {"name": "archived"}}
        cluster.resource(API, "Backup").create(
            {"apiVersion": API, "kind": "Backup", "metadata": metadata, "spec": spec}, namespace
        )
        self.await_recovery_point(cluster, has_backup=True)
