"""The Velero checks and their mutants, with a real Velero server, a real control plane and an S3 service.

The tests are skipped if `ci/install/velero` cannot provide the programs. Successful hooks and file restores need
running pods, so tests/kind/volumes/test_velero.py covers them.
"""

import gzip
import os
import re
import shlex
import sys
from contextlib import ExitStack, closing, contextmanager
from datetime import timedelta
from types import SimpleNamespace

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.restore.coverage.checks import check_coverage
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.providers.twin.placeholders import placeholder
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, labels_of
from pytest_k8sha.core.model import Run, Verdict, nonce
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups import plan
from pytest_k8sha.experiments.backups.buckets import opened
from pytest_k8sha.experiments.backups.namespaces.backup import back_up
from pytest_k8sha.experiments.backups.namespaces.restore import restore
from pytest_k8sha.experiments.backups.restore.destination import Destination
from pytest_k8sha.models.backups.tools import THEN_BACK_UP
from pytest_k8sha.systems.velero import SYSTEM as VELERO_SYSTEM
from pytest_k8sha.systems.velero import archive, operations, server, trial_restore
from pytest_k8sha.systems.velero.archive import API
from pytest_k8sha.systems.velero.template import LEFT_OUT
from tests import detection, restore_objects
from tests.conftest import kept
from tests.integration.helpers import s3, velero_rig
from tests.integration.helpers.velero_rig import NODES, ROOT
from tests.restore_objects import ZONE

CONTENT_CHECK = "RST-VEL-001"
STATUS_CHECK = "RST-VEL-002"
TRIAL_RESTORE_CHECK = "RST-VEL-003"
SCHEDULE_CHECK = "RST-VEL-004"
HOOK_CHECK = "RST-VEL-005"
NEW_CLUSTER_CHECK = "RST-VEL-006"
VOLUME_CHECK = "RST-VEL-007"
ALL_CHECKS = {check for check in NODES if check.startswith("RST-VEL")}
MUTANTS = sorted(
    mutants.load([VELERO_SYSTEM.fixtures / "mutants" / "velero"]).values(),
    key=lambda mutant: mutant.name,
)

PRIORITY_CLASS = {
    "apiVersion": "scheduling.k8s.io/v1",
    "kind": "PriorityClass",
    "metadata": {"name": "vault-first"},
    "value": 1000,
}
CELLAR = """
apiVersion: v1
kind: Namespace
metadata: {name: cellar}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: wine, labels: {topology.kubernetes.io/zone: eu-central-1a}}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Delete
  storageClassName: disk
  csi: {driver: ebs.csi.aws.com, volumeHandle: "${volume}"}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: wine, namespace: cellar}
spec: {volumeName: wine, storageClassName: disk, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
"""
RESOURCE_MODIFIERS = """
version: v1
resourceModifierRules:
- conditions: {groupResource: configmaps, namespaces: [vault], resourceNameRegex: ^ledger$}
  patches: [{operation: replace, path: /data/currency, value: CHF}]
"""
CRON_JOB_AND_INGRESS = """
apiVersion: batch/v1
kind: CronJob
metadata: {name: mirror, namespace: vault}
spec:
  schedule: 0 3 * * *
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: m, image: m}]}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: front, namespace: vault}
spec: {defaultBackend: {service: {name: counter, port: {number: 80}}}}
"""
RUNNING_JOB = """
apiVersion: batch/v1
kind: Job
metadata: {name: mail, namespace: vault}
spec:
  template:
    spec:
      restartPolicy: Never
      nodeSelector: {pool: none}  # a simulated node would complete the pod at once
      initContainers: [{name: fetch, image: mailer}, {name: sort, image: mailer}]
      containers: [{name: send, image: mailer}, {name: log, image: mailer}]
"""


def vault_manifests():
    objects = manifests.load([ROOT / "fixtures" / "restore" / "vault.yaml"])
    for obj in objects:
        # No controller in this cluster would remove a finalizer.
        obj["metadata"].pop("finalizers", None)
    return objects


def velero_object(kind, name, **spec):
    metadata = {"name": name, "namespace": "velero"}
    return {"apiVersion": API, "kind": kind, "metadata": metadata, "spec": spec}


def nightly_schedule(name, template):
    return velero_object("Schedule", name, schedule="0 1 * * *", template=template)


def aws_client(service, endpoint):
    import boto3  # It is optional, and collecting this module must not need it.

    return closing(boto3.client(service, s3.REGION, endpoint_url=endpoint, **s3.KEYS))


def connect(kept_cluster, run_id, folder):
    run = Run(run_id, "test", 2**31)
    return Cluster(kept_cluster.state, LocalProvider(), run=run, private=folder)


def delete_objects(cluster, objects):
    for obj in objects:
        metadata = obj["metadata"]
        resource = cluster.resource(obj["apiVersion"], obj["kind"])
        resource.delete(metadata["name"], metadata.get("namespace", ""), missing_ok=True)


@contextmanager
def temporary_objects(cluster, objects):
    cluster.apply(objects)
    try:
        yield
    finally:
        delete_objects(cluster, objects)


def leftover_restore_namespaces(cluster):
    namespaces = cluster.resource("v1", "Namespace").list()
    active = [obj["metadata"]["name"] for obj in namespaces if not is_being_deleted(obj)]
    return [name for name in active if "restore" in name]


def back_up_vault(velero):
    """Creates the backup ``good`` of a schedule, with cluster-scoped objects."""
    # A restore needs neither Events nor ReplicaSets.
    template = {"includedNamespaces": ["vault"], "excludedResources": ["events", "rs"]}
    velero.apply([nightly_schedule("nightly", template)])

    status = velero.back_up(
        "good",
        labels={"velero.io/schedule-name": "nightly"},
        includedNamespaces=["vault"],
        includedClusterScopedResources=["customresourcedefinitions", "priorityclasses"],
        ttl="720h0m0s",
    )
    assert status["phase"] == "Completed", velero.server.log.read_text()[-4000:]


def create_cellar(cluster):
    """Creates the namespace cellar, with a claim on an EBS volume that moto simulates."""
    with aws_client("ec2", os.environ["AWS_ENDPOINT_URL_EC2"]) as ec2:
        volume = ec2.create_volume(AvailabilityZone=f"{s3.REGION}a", Size=1)["VolumeId"]
    cluster.apply([manifests.fill(obj, {"volume": volume}) for obj in yaml.safe_load_all(CELLAR)])

    claims = cluster.resource("v1", "PersistentVolumeClaim")
    eventually(
        lambda: claims.get("wine", "cellar")["status"]["phase"] == "Bound",
        what="the claim is bound",
        timeout=120,
    )


def back_up_cellar(velero):
    """Creates the backup ``cellar``, with a snapshot of the volume."""
    location = {"provider": "velero.io/aws", "config": {"region": s3.REGION}}
    velero.cluster.apply([velero_object("VolumeSnapshotLocation", "disks", **location)])
    velero.back_up("cellar", includedNamespaces=["cellar"], volumeSnapshotLocations=["disks"])


@contextmanager
def vault_installed(cluster):
    """Also deletes the cellar at the end, because other modules share the cluster."""
    namespaces = cluster.resource("v1", "Namespace")
    crds = cluster.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition")
    eventually(
        lambda: not any(is_being_deleted(obj) for obj in [*namespaces.list(), *crds.list()]),
        what="the namespaces and CRDs of the previous set-up are gone",
        timeout=240,
    )

    cluster.apply([*vault_manifests(), PRIORITY_CLASS])
    try:
        yield
    finally:
        namespaces.delete("vault")
        namespaces.delete("cellar", missing_ok=True)
        cluster.resource("v1", "PersistentVolume").delete("wine", missing_ok=True)
        delete_objects(cluster, [PRIORITY_CLASS])
        crds.delete("deeds.vault.example.com")


@pytest.fixture(scope="module", params=["moto", "minio"])
def velero(request, local_cluster, tmp_path_factory):
    """A running Velero server with the backups ``good`` and ``cellar``."""
    folder = tmp_path_factory.mktemp("velero")
    cluster = connect(local_cluster, "r-velero", folder)

    with pytest.MonkeyPatch.context() as patch, vault_installed(cluster):
        patch.setenv("K8SHA_STATE", str(local_cluster.settings.state))
        with velero_rig.running(cluster, folder, minio=request.param == "minio") as running:
            back_up_vault(running)
            create_cellar(cluster)
            back_up_cellar(running)
            yield running


def load_plan(velero, folder, **settings):
    return plan.load(velero.write(folder, **settings)).velero


def run_checks(velero, folder, checks, settings):
    """Runs pytest as a user does, and returns the recorded result of each check."""
    record = folder / nonce("record")
    argv = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-q"]
    argv += ["--k8sha-cluster", "local=local", "--k8sha-record", record]
    argv += ["--k8sha-restore", velero.write(folder, **settings)]
    argv += [ROOT / "suites" / "restore" / NODES[check].rpartition("/")[2] for check in checks]
    completed = processes.run(argv, env=dict(os.environ), cwd=ROOT, timeout=600, check=False)

    output = completed.stdout + completed.stderr
    assert record.exists(), output
    lines = hash_chain.read(record).lines
    results = {line["data"]["check"]: line["data"] for line in lines if line["kind"] == "result"}
    assert set(results) == set(checks), output
    return results


def run_new_cluster_check(velero, folder, settings):
    # The check starts its own Velero server, and only one can run on a machine.
    with velero.resting():
        return run_checks(velero, folder, [NEW_CLUSTER_CHECK], settings)


def passed_subjects(result):
    return {finding["subject"] for finding in result["findings"] if finding["verdict"] == "passed"}


@pytest.fixture(scope="module")
def good_results(velero, tmp_path_factory):
    """The results of all checks for the backup ``good``, restored with a resource modifier."""
    folder = tmp_path_factory.mktemp("good")
    (folder / "modifiers.yaml").write_text(RESOURCE_MODIFIERS)
    settings = {
        "backup": "good",
        "modifiers": "modifiers.yaml",
        "clusterScoped": ["PriorityClass"],
        "newCluster": {},
    }

    results = run_checks(velero, folder, sorted(ALL_CHECKS - {NEW_CLUSTER_CHECK}), settings)
    return results | run_new_cluster_check(velero, folder, settings)


@pytest.mark.usefixtures("good_results")
class TestGoodBackup:
    @pytest.mark.parametrize("check", sorted(ALL_CHECKS - {HOOK_CHECK, VOLUME_CHECK}))
    def test_passes_the_check(self, good_results, check):
        assert good_results[check]["verdict"] == "passed", good_results[check]

    @pytest.mark.parametrize("check", [HOOK_CHECK, VOLUME_CHECK])
    def test_absent_hooks_and_volumes_are_not_evaluated(self, good_results, check):
        assert good_results[check]["verdict"] == "not evaluated", good_results[check]

    def test_contains_custom_and_cluster_scoped_objects(self, good_results):
        saved = passed_subjects(good_results[CONTENT_CHECK])

        assert {"Deed vault/main-street-1", "PriorityClass vault-first"} <= saved

    def test_restores_custom_and_cluster_scoped_objects_in_a_new_cluster(self, good_results):
        restored = passed_subjects(good_results[NEW_CLUSTER_CHECK])

        assert "Deed vault/main-street-1" in restored
        assert {"PriorityClass vault-first", "Namespace vault"} <= restored

    def test_the_checks_leave_no_restore_logs_in_the_bucket(self, velero):
        items = opened(velero.store).items()

        assert [item.key for item in items if "/restores/" in item.key] == []

    def test_the_checks_delete_their_namespaces(self, velero):
        assert leftover_restore_namespaces(velero.cluster) == []


def back_up_application_with_claim(velero, backup_name):
    application = [
        restore_objects.workload("taster", claims=["wine"], nodeSelector={ZONE: "eu-central-1a"}),
        restore_objects.service("taster"),
    ]
    for obj in application:
        obj["metadata"]["namespace"] = "cellar"

    with temporary_objects(velero.cluster, application):
        velero.back_up(backup_name, includedNamespaces=["cellar"], snapshotVolumes=False)


def record_bucket_during_restore(patch, bucket):
    """Velero deletes its files together with the Restore, so list the bucket while that exists."""
    items = []
    delete_restore = operations.delete_restore

    def list_bucket_first(*arguments):
        items.extend(bucket.items())
        delete_restore(*arguments)

    patch.setattr(operations, "delete_restore", list_bucket_first)
    return items


@pytest.fixture(scope="module")
def new_cluster_restore(velero, tmp_path_factory):
    folder = tmp_path_factory.mktemp("new")
    tmpdir = tmp_path_factory.mktemp("tmpdir")
    bucket = opened(velero.store)
    back_up_application_with_claim(velero, "tasting")
    settings = load_plan(velero, folder, backup="tasting", namespaces=["cellar"], newCluster={})

    result = SimpleNamespace(judge=Judge(), tmpdir=tmpdir, mtime_before=tmpdir.stat().st_mtime_ns)
    with (
        kept(folder / "state", "new=local,nodes=1,sealed=true") as new,
        velero.resting(),
        pytest.MonkeyPatch.context() as patch,
    ):
        target = connect(new, "r-new", folder)
        result.bucket_before = bucket.items()
        result.bucket_during = record_bucket_during_restore(patch, bucket)
        patch.setenv("TMPDIR", str(tmpdir))

        backup = archive.read(settings, folder)
        trial_restore.moves(result.judge, target, backup, settings, folder / "velero", None)
    return result


class TestRestoreIntoANewCluster:
    def test_restores_the_application(self, new_cluster_restore):
        judge = new_cluster_restore.judge

        assert judge.conclude()[0] is Verdict.PASSED, judge.findings
        assert restore_objects.results(judge.findings[-3:]) == {
            "PersistentVolumeClaim wine": "not evaluated",
            "Deployment taster": "passed",
            "Service taster": "passed",
        }

    def test_does_not_write_to_the_bucket(self, new_cluster_restore):
        assert new_cluster_restore.bucket_during == new_cluster_restore.bucket_before

    def test_does_not_write_to_the_shared_temporary_directory(self, new_cluster_restore):
        assert new_cluster_restore.tmpdir.stat().st_mtime_ns == new_cluster_restore.mtime_before


@pytest.fixture(scope="module")
def standby_restore(velero, tmp_path_factory):
    """A restore by the Velero of another cluster, which reads the same bucket and has the CRD."""
    folder = tmp_path_factory.mktemp("velero-west")
    settings = load_plan(velero, folder, backup="good", otherCluster="west", allowKinds=["Deed"])
    backup = archive.read(settings, folder)
    crds = [obj for obj in vault_manifests() if obj["kind"] == "CustomResourceDefinition"]

    judge = Judge()
    with kept(tmp_path_factory.mktemp("west"), "west=local,nodes=1") as started, velero.resting():
        west = connect(started, "r-west", folder)
        west.apply(crds)
        west.await_kinds(crds)

        with server.running(west, folder) as standby_server:
            standby_server.keep(velero.store, read_only=True)
            trial_restore.restores(judge, west, backup, settings, source=velero.cluster)
        return SimpleNamespace(judge=judge, leftover_namespaces=leftover_restore_namespaces(west))


class TestRestoreInAStandbyCluster:
    def test_restores_the_application_with_its_custom_resource(self, standby_restore):
        judge = standby_restore.judge

        assert judge.conclude()[0] is Verdict.PASSED, judge.findings
        passed = [finding for finding in judge.findings if finding.verdict is Verdict.PASSED]
        assert any(finding.subject.endswith("/main-street-1") for finding in passed)

    def test_deletes_its_namespaces(self, standby_restore):
        assert standby_restore.leftover_namespaces == []


def skip_unless_served(cluster, objects):
    served = {(kind.api_version, kind.kind) for kind in cluster.client.discovery.kinds}
    missing = {obj["kind"] for obj in objects if (obj["apiVersion"], obj["kind"]) not in served}
    if missing:
        kinds = ", ".join(sorted(missing))
        version = cluster.capabilities.version
        pytest.skip(f"Kubernetes {version} does not serve {kinds}: K8SHA_BIN_DIR with 1.36 does")


@pytest.fixture(params=MUTANTS, ids=lambda mutant: mutant.name)
def mutant(request, velero, tmp_path):
    """A mutant whose objects are in the cluster, and whose files are in ``tmp_path``."""
    mutant = request.param
    skip_unless_served(velero.cluster, mutant.overlay)
    for name, text in mutant.files.items():
        (tmp_path / name).write_text(text)

    # One at a time, because a mutant may break a storage location after a backup to it.
    for obj in mutant.overlay:
        velero.apply([obj])

    yield mutant

    delete_objects(velero.cluster, mutant.overlay)


def assert_check_detects(mutant, check, velero, folder):
    expected = detection.only(mutant, check)
    settings = manifests.fill(mutant.plan, {"folder": str(folder)})

    if check == NEW_CLUSTER_CHECK:
        results = run_new_cluster_check(velero, folder, settings)
        assert results[check]["verdict"] == "failed", results[check]
        detection.assert_detected(expected, results)
        return

    # A new or deleted admission policy takes effect after a delay. Each attempt may be a whole restore.
    eventually(
        lambda: detection.mismatch(expected, {check: velero.ask(folder, check, **settings)}),
        what=f"{check} fails on {mutant.name}",
        timeout=300,
        accept=lambda mismatch: not mismatch,
        describe=str,
    )


def test_the_mutant_fails_its_checks(mutant, velero, tmp_path):
    has_own_backup = any(obj["metadata"]["name"] == mutant.name for obj in mutant.overlay)
    if has_own_backup and "hook" not in mutant.name:
        # Velero itself reports no problem, so the check cannot rely on the phase.
        assert velero.status("Backup", mutant.name)["phase"] == "Completed"

    for check in mutant.checks:
        assert_check_detects(mutant, check, velero, tmp_path)


class TestVolumes:
    def test_a_volume_with_a_snapshot_passes(self, velero, tmp_path):
        result = velero.ask(tmp_path, VOLUME_CHECK, backup="cellar", namespaces=["cellar"])

        assert result.verdict is Verdict.PASSED, result.reason

    def test_a_namespace_outside_the_backup_is_inconclusive(self, velero, tmp_path):
        result = velero.ask(tmp_path, VOLUME_CHECK, backup="cellar", namespaces=["cellar", "vault"])

        assert result.verdict is Verdict.INCONCLUSIVE, result.reason


def back_up_schedule(velero, schedule):
    """Like ``velero backup create --from-schedule``."""
    name = schedule["metadata"]["name"]
    labels = {"velero.io/schedule-name": name}
    status = velero.back_up(nonce(name), labels, **schedule["spec"]["template"])
    assert status["phase"] == "Completed", status
    return status


def coverage_findings(velero, namespace, folder):
    judge = Judge()
    cluster = Cluster(velero.cluster.state, LocalProvider(), run=velero.cluster.run, private=folder)
    check_coverage(cluster, [namespace], judge, plan.RestorePlan())
    return {finding.object.name: finding for finding in judge.findings}


def coverage_of(velero, namespace, folder):
    findings = coverage_findings(velero, namespace, folder)
    return {name: finding.verdict for name, finding in findings.items()}


def finding_of_tea(velero, folder):
    return coverage_findings(velero, "pantry", folder)["tea"]


def labelled_application(name):
    """Returns a workload in the namespace pantry, with its own claim on an EBS volume."""
    with aws_client("ec2", os.environ["AWS_ENDPOINT_URL_EC2"]) as ec2:
        disk = ec2.create_volume(AvailabilityZone=f"{s3.REGION}a", Size=1)["VolumeId"]

    text = CELLAR.replace("cellar", "pantry").replace("wine", name)
    _, volume, claim = [manifests.fill(obj, {"volume": disk}) for obj in yaml.safe_load_all(text)]
    claim["metadata"]["labels"] = {"shelf": name}

    workload = restore_objects.workload(name, claims=[name])
    workload["metadata"]["namespace"] = "pantry"
    return [volume, claim, workload]


@pytest.fixture(scope="class")
def pantry(velero):
    """The applications jam and tea. The server runs beside the cluster, so a Deployment stands for it."""
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "pantry"}}
    stand_in = restore_objects.workload("velero")
    stand_in["metadata"]["namespace"] = "velero"
    stand_in["spec"]["template"]["spec"]["containers"][0]["name"] = "velero"
    objects = [namespace, stand_in, *labelled_application("jam"), *labelled_application("tea")]

    # Later restores read their helper image from the Deployment that the stand-in replaces.
    deployments = velero.cluster.resource("apps/v1", "Deployment")
    original = deployments.get("velero", "velero")
    try:
        with temporary_objects(velero.cluster, objects):
            for name in ("jam", "tea"):
                velero.cluster.wait(f"pvc/{name}", ".status.phase=Bound", namespace="pantry")
            yield
    finally:
        velero.cluster.apply([original | {"metadata": {"name": "velero", "namespace": "velero"}}])


@contextmanager
def scheduled(velero, **template):
    schedule = nightly_schedule(nonce("pantry"), template)
    try:
        velero.apply([schedule])
        yield schedule
    finally:
        delete_objects(velero.cluster, [schedule])


@contextmanager
def paused(velero, name):
    schedules = velero.cluster.resource(API, "Schedule")
    schedules.patch(name, {"spec": {"paused": True}}, "velero")
    try:
        yield
    finally:
        schedules.patch(name, {"spec": {"paused": None}}, "velero")


def patch_backup_status(velero, schedule, **status):
    backups = velero.cluster.resource(API, "Backup")
    for backup in backups.list("velero"):
        if labels_of(backup).get("velero.io/schedule-name") == schedule["metadata"]["name"]:
            backups.patch(backup["metadata"]["name"], {"status": status}, "velero")


def run_last_command(velero, text):
    """Runs the last command that a message quotes, and waits for its Backup."""
    argv = shlex.split(re.findall(r"`([^`]+)`", text)[-1])
    env = {**os.environ, "KUBECONFIG": str(velero.cluster.state.kubeconfig)}
    processes.run([*argv, "--wait"], env=env, timeout=120)


@pytest.mark.usefixtures("pantry")
class TestCoverage:
    def test_a_corrected_selector_covers_a_claim_only_after_the_next_backup(self, velero, tmp_path):
        """A Backup only counts its snapshots, and the earlier one has that of the other claim."""

        def selecting(*shelves):
            selectors = [{"matchLabels": {"shelf": shelf}} for shelf in shelves]
            template = {"includedNamespaces": ["pantry"], "orLabelSelectors": selectors}
            return nightly_schedule("shelves", template)

        stale, corrected = selecting("jam"), selecting("jam", "tea")
        try:
            velero.apply([stale])
            assert back_up_schedule(velero, stale)["volumeSnapshotsCompleted"] == 1
            before = coverage_of(velero, "pantry", tmp_path)

            velero.apply([corrected])
            after_correction = coverage_of(velero, "pantry", tmp_path)

            assert back_up_schedule(velero, corrected)["volumeSnapshotsCompleted"] == 2
            after_backup = coverage_of(velero, "pantry", tmp_path)
        finally:
            delete_objects(velero.cluster, [stale])

        assert before == {"jam": Verdict.PASSED, "tea": Verdict.FAILED}
        assert after_correction == {"jam": Verdict.PASSED, "tea": Verdict.NOT_EVALUATED}
        assert after_backup == {"jam": Verdict.PASSED, "tea": Verdict.PASSED}

    @pytest.mark.parametrize(
        ("kind", "namespace"), [("PersistentVolumeClaim", "pantry"), ("PersistentVolume", "")]
    )
    def test_a_removed_exclusion_label_counts_only_after_the_next_backup(
        self, velero, tmp_path, kind, namespace
    ):
        """The earlier Backup has one snapshot for two claims, and does not say of which."""

        def set_label(value):
            patch = {"metadata": {"labels": {LEFT_OUT: value}}}
            velero.cluster.resource("v1", kind).patch("tea", patch, namespace)

        set_label("true")
        with scheduled(velero, includedNamespaces=["pantry"]) as schedule:
            assert back_up_schedule(velero, schedule)["volumeSnapshotsCompleted"] == 1
            before = coverage_of(velero, "pantry", tmp_path)

            set_label(None)
            after_correction = coverage_of(velero, "pantry", tmp_path)

            assert back_up_schedule(velero, schedule)["volumeSnapshotsCompleted"] == 2
            after_backup = coverage_of(velero, "pantry", tmp_path)

        assert before == {"jam": Verdict.PASSED, "tea": Verdict.FAILED}
        assert after_correction == {"jam": Verdict.NOT_EVALUATED, "tea": Verdict.NOT_EVALUATED}
        assert after_backup == {"jam": Verdict.PASSED, "tea": Verdict.PASSED}

    def test_the_count_includes_the_claims_of_namespaces_that_are_not_judged(
        self, velero, tmp_path
    ):
        claims = velero.cluster.resource("v1", "PersistentVolumeClaim")
        with scheduled(velero, includedNamespaces=["pantry", "cellar"]) as schedule:
            claims.patch("tea", {"metadata": {"labels": {LEFT_OUT: "true"}}}, "pantry")
            assert back_up_schedule(velero, schedule)["volumeSnapshotsCompleted"] == 2
            claims.patch("tea", {"metadata": {"labels": {LEFT_OUT: None}}}, "pantry")

            finding = finding_of_tea(velero, tmp_path)
            assert finding.verdict is Verdict.NOT_EVALUATED
            assert "only 2 of 3 volumes" in finding.seen

            run_last_command(velero, finding.seen)
            assert finding_of_tea(velero, tmp_path).verdict is Verdict.PASSED

    def test_the_remedy_for_an_overdue_backup_works(self, velero, tmp_path):
        with scheduled(velero, includedNamespaces=["pantry"]) as schedule:
            back_up_schedule(velero, schedule)
            old = f"{clock.wall() - timedelta(days=3):%Y-%m-%dT%H:%M:%SZ}"
            patch_backup_status(velero, schedule, startTimestamp=old, completionTimestamp=old)

            finding = finding_of_tea(velero, tmp_path)
            assert (finding.verdict, finding.code) == (Verdict.FAILED, "backup-overdue")

            run_last_command(velero, finding.remedy)
            assert finding_of_tea(velero, tmp_path).verdict is Verdict.PASSED

    def test_the_remedy_for_a_backup_without_items_works(self, velero, tmp_path):
        """Velero omits a count of 0, so the test writes it."""
        with scheduled(velero, includedNamespaces=["pantry"]) as schedule:
            back_up_schedule(velero, schedule)
            patch_backup_status(velero, schedule, progress={"itemsBackedUp": 0})

            finding = finding_of_tea(velero, tmp_path)
            assert finding.verdict is Verdict.FAILED
            assert "0 items" in finding.seen

            run_last_command(velero, finding.remedy)
            assert finding_of_tea(velero, tmp_path).verdict is Verdict.PASSED

    def test_the_remedy_that_first_repairs_a_schedule_works(self, velero, tmp_path):
        schedules = velero.cluster.resource(API, "Schedule")
        broken = {"includedNamespaces": ["cellar"], "volumeSnapshotLocations": ["missing"]}
        with scheduled(velero, **broken) as schedule, paused(velero, "nightly"):
            name = schedule["metadata"]["name"]
            velero.back_up(nonce(name), {"velero.io/schedule-name": name}, **broken)
            finding = finding_of_tea(velero, tmp_path)
            assert finding.remedy.lower().startswith("first repair")
            clock.pause(1)  # Backups are ordered by timestamps, which have whole seconds

            repaired = {"includedNamespaces": ["cellar", "pantry"], "volumeSnapshotLocations": None}
            schedule = schedules.patch(name, {"spec": {"template": repaired}}, "velero")
            assert finding_of_tea(velero, tmp_path).verdict is Verdict.FAILED

            assert THEN_BACK_UP in finding.remedy
            back_up_schedule(velero, schedule)
            assert finding_of_tea(velero, tmp_path).verdict is Verdict.PASSED

    def test_the_remedy_for_a_redacted_schedule_works(self, velero, tmp_path):
        """The snapshots of earlier releases have placeholders for the namespaces."""
        schedules = velero.cluster.resource(API, "Schedule")

        def include(*namespaces):
            patch = {"spec": {"template": {"includedNamespaces": namespaces}}}
            return schedules.patch(schedule["metadata"]["name"], patch, "velero")

        with scheduled(velero, includedNamespaces=["cellar"]) as schedule:
            back_up_schedule(velero, schedule)
            include(placeholder("cellar"))
            finding = finding_of_tea(velero, tmp_path)
            assert finding.verdict is Verdict.FAILED
            assert "add pantry to" in finding.remedy.lower()

            back_up_schedule(velero, include("cellar", "pantry"))
            assert finding_of_tea(velero, tmp_path).verdict is Verdict.PASSED

            include(placeholder("cellar"), placeholder("pantry"))
            assert finding_of_tea(velero, tmp_path).verdict is Verdict.NOT_EVALUATED


@pytest.mark.usefixtures("pantry")  # for the Deployment that stands for the server
class TestBackupOfATest:
    def test_a_copy_is_restored_without_its_custom_resource_and_removed(self, velero, tmp_path):
        # Another run, for which the vault is a user's namespace.
        cluster = connect(velero.cluster, "r-copy", tmp_path)
        copy, named = nonce("k8sha-restore"), {}
        cluster.wait("deployment/velero", namespace="velero")

        with ExitStack() as cleanup:
            saved = back_up(cluster, "vault", "velero", cleanup, clock.Deadline(60))
            destination = Destination(cluster, {"vault": copy}, cleanup, simulate=False)
            restore(saved, destination, 60, isolated=True, allow_kinds=(), report=named.update)

            assert cluster.get("secret/combination", copy)["data"]

        assert "Deed vault/main-street-1" in named
        assert [subject for subject, reason in named.items() if "differs" in reason] == []
        assert cluster.resource(API, "Restore").list("velero") == []
        assert leftover_restore_namespaces(cluster) == []


def resource_policy(action):
    rule = {"conditions": {"csi": {"driver": "ebs.csi.aws.com"}}, "action": {"type": action}}
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "ebs-volumes", "namespace": "velero"},
        "data": {"policy.yaml": yaml.safe_dump({"version": "v1", "volumePolicies": [rule]})},
    }


@pytest.fixture(scope="class")
def schedule_with_resource_policy(velero):
    """The schedule ``with-policy``, and a backup of the same name."""
    template = {
        "includedNamespaces": ["cellar"],
        "volumeSnapshotLocations": ["disks"],
        "resourcePolicy": {"kind": "configmap", "name": "ebs-volumes"},
        "ttl": "720h0m0s",
    }
    schedule = nightly_schedule("with-policy", template)
    policy = resource_policy("snapshot")
    try:
        velero.apply([policy, schedule])
        velero.back_up("with-policy", {"velero.io/schedule-name": "with-policy"}, **template)
        yield
    finally:
        delete_objects(velero.cluster, [schedule, policy])


@pytest.mark.usefixtures("schedule_with_resource_policy")
class TestResourcePolicy:
    @pytest.mark.parametrize("check", [SCHEDULE_CHECK, VOLUME_CHECK])
    def test_a_snapshot_of_every_volume_passes(self, velero, tmp_path, check):
        velero.cluster.apply([resource_policy("snapshot")])

        result = velero.ask(tmp_path, check, backup="with-policy", namespaces=["cellar"])

        assert result.verdict is Verdict.PASSED, result.reason

    def test_an_unknown_action_is_inconclusive(self, velero, tmp_path):
        velero.cluster.apply([resource_policy("forget")])

        result = velero.ask(tmp_path, SCHEDULE_CHECK, namespaces=["cellar"])

        assert result.verdict is Verdict.INCONCLUSIVE, result.reason
        assert "action" in result.reason


def record_restored_objects(patch, cluster):
    """Lists the CronJobs, Ingresses and Secrets of each namespace just before it is deleted."""
    kinds = {"CronJob": "batch/v1", "Ingress": "networking.k8s.io/v1", "Secret": "v1"}
    restored = set()
    delete_namespace = cluster.delete_namespace

    def list_objects_first(namespace, **options):
        for kind, api_version in kinds.items():
            objects = cluster.resource(api_version, kind).list(namespace)
            restored.update(f"{kind} {obj['metadata']['name']}" for obj in objects)
        delete_namespace(namespace, **options)

    patch.setattr(cluster, "delete_namespace", list_objects_first)
    return restored


def test_a_trial_restore_skips_cron_jobs_and_ingresses(velero, tmp_path, monkeypatch):
    """Their copies would run jobs and receive traffic beside the live application."""
    restored = record_restored_objects(monkeypatch, velero.cluster)

    with temporary_objects(velero.cluster, list(yaml.safe_load_all(CRON_JOB_AND_INGRESS))):
        velero.back_up("live", includedNamespaces=["vault"])
        result = velero.ask(tmp_path, TRIAL_RESTORE_CHECK, backup="live")

    assert result.verdict is Verdict.PASSED, result.reason
    assert restored == {"Secret combination"}
    assert "CronJob vault/mirror" in result.describe(Verdict.NOT_EVALUATED)


def test_the_pod_of_a_running_job_does_not_run_again(velero, tmp_path, monkeypatch):
    """Velero restores the pod without its Job."""
    cluster = velero.cluster
    images = []
    delete_namespace = cluster.delete_namespace

    def job_pods(namespace):
        return cluster.resource("v1", "Pod").list(namespace, labels="job-name=mail")

    def list_images_first(namespace, **options):
        for pod in job_pods(namespace):
            containers = [*pod["spec"].get("initContainers", ()), *pod["spec"]["containers"]]
            images.extend(container["image"] for container in containers)
        delete_namespace(namespace, **options)

    monkeypatch.setattr(cluster, "delete_namespace", list_images_first)
    with temporary_objects(cluster, [yaml.safe_load(RUNNING_JOB)]):
        eventually(lambda: job_pods("vault"), what="the Job has a pod", timeout=60)
        velero.back_up("working", includedNamespaces=["vault"])
        result = velero.ask(tmp_path, TRIAL_RESTORE_CHECK, backup="working")

    assert result.verdict is Verdict.PASSED, result.reason
    assert len(images) == 1
    assert "mailer" not in images[0]


def copy_good_backup(velero, name, change_archive):
    bucket = opened(velero.store)
    keys = [item.key for item in bucket.items() if "/backups/good/" in item.key]

    with aws_client("s3", velero.store.endpoint) as client:
        for key in keys:
            body = bucket.get(key)
            if key.endswith("/good.tar.gz"):
                body = change_archive(body)
            client.put_object(Bucket=velero.store.bucket, Key=key.replace("good", name), Body=body)


def change_currency(tarball):
    return gzip.compress(gzip.decompress(tarball).replace(b'"EUR"', b'"USD"'))


def truncate(tarball):
    return tarball[: len(tarball) // 2]


class TestDamagedStore:
    @pytest.mark.parametrize("check", [CONTENT_CHECK, STATUS_CHECK])
    def test_a_missing_backup_is_inconclusive(self, velero, tmp_path, check):
        result = velero.ask(tmp_path, check, backup="missing")

        assert result.verdict is Verdict.INCONCLUSIVE, result.reason

    def test_a_modified_archive_fails_with_the_field_that_differs(self, velero, tmp_path):
        copy_good_backup(velero, "modified", change_currency)

        result = velero.ask(tmp_path, CONTENT_CHECK, backup="modified")

        assert result.verdict is Verdict.FAILED, result.reason
        assert detection.failures(result)[0] == ("ConfigMap vault/ledger", "differs-from-backup")
        assert "data.currency" in result.describe()

    def test_a_truncated_archive_fails_as_unreadable(self, velero, tmp_path):
        copy_good_backup(velero, "truncated", truncate)

        result = velero.ask(tmp_path, CONTENT_CHECK, backup="truncated")

        assert set(detection.failures(result)) == {("backup truncated", "unreadable-backup")}
