"""The remedies of RST-COV-001, followed on a real control plane. The tests write the statuses of operators."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.checks.restore.coverage.checks import check_coverage
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core import clock
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import Run, Verdict, nonce
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups.plan import RestorePlan
from pytest_k8sha.systems import csi_snapshots, k8up
from tests import third_party
from tests.integration.helpers.statuses import defined, kept

CNPG = "postgresql.cnpg.io/v1"
SNAPSHOTS = "snapshot.storage.k8s.io/v1"
WITHOUT_K8UP = [{"kind": kind, "delete": True} for kind in ("Schedule", "Backup", "Snapshot")]
UPLOAD = "pg_dump -h orders | aws s3 cp - s3://dumps/orders.sql"
ARCHIVE = {"destinationPath": "s3://orders/"}


def hours_ago(hours: float) -> str:
    return f"{clock.wall() - timedelta(hours=hours):%Y-%m-%dT%H:%M:%SZ}"


@dataclass
class Shop:
    """The StatefulSet orders, with the claim data-orders-0."""

    cluster: Cluster
    namespace: str
    folder: Path

    def create(self, api_version: str, kind: str, name: str, **fields: Any) -> None:
        status = fields.pop("status", None)
        obj = {"metadata": {"name": name}, **fields}
        self.cluster.resource(api_version, kind).create(obj, self.namespace)
        if status:
            self.report(api_version, kind, name, **status)

    def patch(self, api_version: str, kind: str, name: str, **fields: Any) -> None:
        self.cluster.resource(api_version, kind).patch(name, fields, self.namespace)

    def report(self, api_version: str, kind: str, name: str, **status: Any) -> None:
        resource = self.cluster.resource(api_version, kind)
        subresource = "status" if "status" in resource.kind.subresources else ""
        resource.patch(name, {"status": status}, self.namespace, subresource=subresource)

    def finding(self) -> Finding:
        judge = Judge()
        state, run = self.cluster.state, self.cluster.run
        reader = Cluster(state, LocalProvider(), run=run, private=self.folder)
        check_coverage(reader, [self.namespace], judge, RestorePlan())
        (finding,) = judge.findings
        return finding

    def remedy(self) -> str:
        finding = self.finding()
        assert finding.verdict is Verdict.FAILED, finding.seen
        return finding.remedy

    def assert_verdict(self, verdict: Verdict) -> None:
        finding = self.finding()
        assert finding.verdict is verdict, (finding.seen, finding.remedy)


@pytest.fixture(scope="module")
def admin(local_cluster: Any, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    run = Run("r-remedies", "test", 2**31)
    folder = tmp_path_factory.mktemp("remedies")
    cluster = Cluster(local_cluster.state, LocalProvider(), run=run, private=folder)
    files = [
        third_party.data("crds/cloudnative-pg.yaml"),
        third_party.data("crds/network-policy-api.yaml"),
        k8up.SYSTEM.fixtures / "crd.yaml",
        csi_snapshots.SYSTEM.fixtures / "crd.yaml",
    ]
    with ExitStack() as stack:
        for file in files:
            stack.enter_context(defined(cluster, file))
        yield cluster


@contextmanager
def installed(cluster: Cluster, folder: Path, patches: list[dict[str, Any]]) -> Iterator[Shop]:
    namespace = cluster.create_namespace("shop")
    variant = Mutant(title="a variant", checks=["RST-COV-001"], patch=patches)
    try:
        with kept(cluster, variant, k8up.SYSTEM.fixtures / "k8up.yaml", {"shop": namespace}):
            cluster.wait("statefulset/orders", ".status.readyReplicas=1", namespace=namespace)
            yield Shop(cluster, namespace, folder)
    finally:
        cluster.delete_namespace(namespace, wait=False)


@pytest.fixture
def shop(admin: Cluster, tmp_path: Path) -> Iterator[Shop]:
    with installed(admin, tmp_path, WITHOUT_K8UP) as found:
        yield found


def test_k8up_saves_a_read_only_claim_with_the_annotation(admin: Cluster, tmp_path: Path) -> None:
    read_only = {"spec": {"accessModes": ["ReadOnlyMany"]}}
    patches: list[dict[str, Any]] = [
        {"kind": "PersistentVolume", "patch": read_only},
        {"kind": "PersistentVolumeClaim", "patch": read_only},
        {"kind": "Snapshot", "patch": {"spec": {"paths": ["/data/other"]}}},
    ]
    with installed(admin, tmp_path, patches) as shop:
        assert 'k8up.io/backup of the claim to "true"; then create a backup' in shop.remedy()

        annotated = {"annotations": {"k8up.io/backup": "true"}}
        shop.patch("v1", "PersistentVolumeClaim", "data-orders-0", metadata=annotated)
        spec = {
            "id": "1b2c3d4e5f6a",
            "date": hours_ago(0),
            "paths": ["/data/data-orders-0"],
            "repository": "s3:https://s3.amazonaws.com/backups",
        }
        shop.create("k8up.io/v1", "Snapshot", "1b2c3d4e", spec=spec)
        shop.assert_verdict(Verdict.PASSED)


def test_a_new_snapshot_ends_the_failure_of_earlier_ones(shop: Shop) -> None:
    def take(name: str, **status: Any) -> None:
        spec = {"source": {"persistentVolumeClaimName": "data-orders-0"}}
        shop.create(SNAPSHOTS, "VolumeSnapshot", name, spec=spec, status=status)

    take("failed", readyToUse=False, creationTime=hours_ago(3), error={"message": "no quota"})
    assert "take a new snapshot" in shop.remedy()

    take("new", readyToUse=True, creationTime=hours_ago(0))
    shop.assert_verdict(Verdict.NOT_EVALUATED)  # one snapshot shows no schedule


def dump_job(script: str) -> dict[str, Any]:
    container = {"name": "dump", "image": "postgres:17", "command": ["sh", "-c", script]}
    pod = {"restartPolicy": "Never", "containers": [container]}
    return {"schedule": "0 2 * * *", "jobTemplate": {"spec": {"template": {"spec": pod}}}}


def succeeded() -> dict[str, str]:
    return {"lastSuccessfulTime": hours_ago(0)}


def test_a_job_that_only_lists_its_store_has_to_upload_the_dump(shop: Shop) -> None:
    listing = "pg_dump -h orders > /orders.sql; aws s3 ls s3://dumps/"
    shop.create("batch/v1", "CronJob", "dump", spec=dump_job(listing), status=succeeded())
    assert "upload its dump" in shop.remedy()

    corrected = dump_job(f"{listing}; aws s3 cp /orders.sql s3://dumps/")
    shop.patch("batch/v1", "CronJob", "dump", spec=corrected)
    shop.report("batch/v1", "CronJob", "dump", **succeeded())
    shop.assert_verdict(Verdict.PASSED)


@pytest.mark.parametrize("kind", ["AdminNetworkPolicy", "BaselineAdminNetworkPolicy"])
def test_an_admin_policy_has_to_allow_the_upload(shop: Shop, kind: str) -> None:
    shop.create("batch/v1", "CronJob", "dump", spec=dump_job(UPLOAD), status=succeeded())

    everywhere = [{"networks": ["0.0.0.0/0"]}]
    inside = {"action": "Allow", "to": [{"namespaces": {}}]}
    deny = {"action": "Deny", "to": everywhere}
    namespaces = {"matchLabels": {"kubernetes.io/metadata.name": shop.namespace}}
    spec: dict[str, Any] = {"subject": {"namespaces": namespaces}, "egress": [inside, deny]}
    if kind == "AdminNetworkPolicy":
        spec["priority"] = 10

    def allow(port: int) -> None:
        ports = [{"portNumber": {"protocol": "TCP", "port": port}}]
        rule = {"action": "Allow", "to": [{"networks": ["192.0.2.0/24"]}], "ports": ports}
        policies.patch("default", {"spec": {"egress": [inside, rule, deny]}})

    policies = shop.cluster.resource("policy.networking.k8s.io/v1alpha1", kind)
    policies.create({"metadata": {"name": "default"}, "spec": spec})
    try:
        assert f"{kind} default" in shop.remedy()
        allow(80)
        assert "port 443" in shop.remedy()
        allow(443)
        shop.assert_verdict(Verdict.PASSED)

        other = {"namespaces": {"matchLabels": {"kubernetes.io/metadata.name": "other"}}}
        policies.patch("default", {"spec": {"subject": other, "egress": [deny]}})
        shop.assert_verdict(Verdict.PASSED)
    finally:
        policies.delete("default")


class Database:
    """A CloudNativePG Cluster that owns the claim of a shop."""

    def __init__(self, shop: Shop, archive: dict[str, Any] | None) -> None:
        self.shop = shop
        labels = {"labels": {"cnpg.io/cluster": "orders"}}
        shop.patch("v1", "PersistentVolumeClaim", "data-orders-0", metadata=labels)
        shop.create(CNPG, "Cluster", "orders", spec={"instances": 1})
        if archive:
            self.configure(archive)

    def configure(self, archive: dict[str, Any]) -> None:
        self.shop.patch(CNPG, "Cluster", "orders", spec={"backup": {"barmanObjectStore": archive}})

    def schedule(self, **spec: Any) -> None:
        spec |= {"cluster": {"name": "orders"}, "schedule": "0 0 2 * * *"}
        self.shop.create(CNPG, "ScheduledBackup", "daily", spec=spec)

    def back_up(self, phase: str = "completed", age: float = 0) -> None:
        time = hours_ago(age)
        status = {"phase": phase, "startedAt": time, "stoppedAt": time, "serverName": "orders"}
        spec = {"cluster": {"name": "orders"}}
        self.shop.create(CNPG, "Backup", nonce("orders"), spec=spec, status=status)

    def report_archiving(self, status: str) -> None:
        condition = {
            "type": "ContinuousArchiving",
            "status": status,
            "reason": "Reported",
            "message": "",
            "lastTransitionTime": hours_ago(0),
        }
        self.shop.report(CNPG, "Cluster", "orders", conditions=[condition])


class TestCloudNativePG:
    @pytest.mark.parametrize("archive", [None, ARCHIVE], ids=["no-archive", "archive"])
    def test_without_a_schedule(self, shop: Shop, archive: dict[str, Any] | None) -> None:
        database = Database(shop, archive)
        assert "create a ScheduledBackup" in shop.remedy()

        database.configure(ARCHIVE)
        database.schedule(immediate=True)
        shop.assert_verdict(Verdict.NOT_EVALUATED)
        database.back_up()
        shop.assert_verdict(Verdict.PASSED)

    def test_with_a_method_that_is_not_configured(self, shop: Shop) -> None:
        database = Database(shop, None)
        database.schedule(method="volumeSnapshot")
        database.back_up("failed", age=1)
        remedy = shop.remedy()

        database.configure(ARCHIVE)
        shop.patch(CNPG, "ScheduledBackup", "daily", spec={"method": "barmanObjectStore"})
        shop.assert_verdict(Verdict.FAILED)
        database.back_up()
        shop.assert_verdict(Verdict.PASSED)
        assert "create a Backup" in remedy

    def test_without_its_secret(self, shop: Shop) -> None:
        credentials = {"accessKeyId": {"name": "store", "key": "id"}}
        database = Database(shop, {**ARCHIVE, "s3Credentials": credentials})
        database.schedule()
        database.back_up("failed", age=1)
        remedy = shop.remedy()

        shop.create("v1", "Secret", "store", stringData={"id": "example"})
        shop.assert_verdict(Verdict.FAILED)
        database.back_up()
        shop.assert_verdict(Verdict.PASSED)
        assert "create a Backup" in remedy

    def test_when_suspended(self, shop: Shop) -> None:
        database = Database(shop, ARCHIVE)
        database.schedule(suspend=True)
        database.back_up(age=72)
        remedy = shop.remedy()

        shop.patch(CNPG, "ScheduledBackup", "daily", spec={"suspend": False})
        shop.assert_verdict(Verdict.FAILED)
        database.back_up()
        shop.assert_verdict(Verdict.PASSED)
        assert "create a Backup" in remedy

    def test_without_wal_archiving(self, shop: Shop) -> None:
        def skip_archiving(value: str | None) -> None:
            annotations = {"annotations": {"cnpg.io/skipWalArchiving": value}}
            shop.patch(CNPG, "Cluster", "orders", metadata=annotations)

        database = Database(shop, ARCHIVE)
        database.schedule()
        skip_archiving("enabled")
        assert "remove the annotation" in shop.remedy()

        skip_archiving(None)
        database.report_archiving("False")
        assert "ContinuousArchiving" in shop.remedy()

        database.report_archiving("True")
        database.back_up()
        shop.assert_verdict(Verdict.PASSED)
