"""Which claims have a backup, on a real control plane and with only the first-look login.

No backup tool runs: the tests write the statuses that one would.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from datetime import timedelta
from pathlib import Path

import pytest
from click.testing import CliRunner

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.checks.restore.backup_cronjobs import check_jobs_succeed
from pytest_k8sha.checks.restore.backup_mistakes import check_backups
from pytest_k8sha.checks.restore.coverage.checks import check_coverage
from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.providers.twin import origin
from pytest_k8sha.clusters.providers.twin.placeholders import placeholder
from pytest_k8sha.core import clock, yaml_io
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.errors import ApiError, NotEvaluated
from pytest_k8sha.core.model import Impact, Run, Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups.plan import RestorePlan
from pytest_k8sha.systems import (
    cloudnativepg,
    csi_snapshots,
    k8up,
    longhorn,
    postgres,
    velero,
    volsync,
)
from pytest_k8sha.systems.velero.last_success import check_last_success
from pytest_k8sha.systems.velero.scope import check_scope
from tests import detection
from tests.integration.helpers.statuses import defined, kept, schemaless_crd, times


def mutants_of(package):
    folder = package.SYSTEM.fixtures / "mutants" / "coverage"
    return {mutant.name: mutant for mutant in mutants.load([folder]).values()}


BASE = velero.SYSTEM.fixtures / "coverage.yaml"
MUTANTS = mutants_of(velero)
VELERO_KINDS = ("Schedule", "Backup", "BackupStorageLocation", "VolumeSnapshotLocation")
PASSED, FAILED, SKIPPED = Verdict.PASSED, Verdict.FAILED, Verdict.NOT_EVALUATED


def days_ago(days):
    return f"{clock.wall() - timedelta(days=days):%Y-%m-%dT%H:%M:%SZ}"


@dataclass
class Lab:
    admin: Cluster
    login: str
    folder: Path

    @contextmanager
    def kinds(self, group, *kinds):
        """Serves custom kinds for the duration of the block."""
        file = self.folder / f"{group}.yaml"
        file.write_text("---\n".join(yaml_io.dump(schemaless_crd(group, kind)) for kind in kinds))
        with defined(self.admin, file):
            yield

        def is_gone():
            return group not in {api["name"] for api in self.admin.client.get("/apis")["groups"]}

        eventually(is_gone, what=f"{group} is no longer served", timeout=60)

    @contextmanager
    def reading_secrets(self):
        """Lets the login read Secrets for the duration of the block."""
        roles = self.admin.resource("rbac.authorization.k8s.io/v1", "ClusterRole")
        rules = roles.get(permissions.FIRST_LOOK)["rules"]
        secrets = {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get", "list"]}
        roles.patch(permissions.FIRST_LOOK, {"rules": [*rules, secrets]})
        try:
            yield
        finally:
            roles.patch(permissions.FIRST_LOOK, {"rules": rules})

    def reader(self):
        """Returns the cluster as the login sees it now."""
        state = replace(self.admin.state, kubeconfig=self.login)
        return Cluster(
            state, LocalProvider(), run=self.admin.run, private=self.folder, ceiling=Impact.OBSERVE
        )

    def judge(self, *patches, overlay=(), mutant=None, base=BASE):
        """Applies a set-up with changes in new namespaces, and returns the judge of each check."""
        mutant = mutant or Mutant(
            title="a variant", checks=["RST-COV-001"], patch=list(patches), overlay=list(overlay)
        )
        spaces = {name: self.admin.create_namespace(name) for name in ("shop", "velero")}
        try:
            with kept(self.admin, mutant, base, {**spaces, "now": days_ago(0.5)}):
                eventually(lambda: self._is_running(spaces), what="the pods run", timeout=90)
                return self._run_checks(spaces["shop"], RestorePlan.model_validate(mutant.plan))
        finally:
            for name in spaces.values():
                self.admin.delete_namespace(name, wait=False)

    def finding(self, *patches, overlay=()):
        """Returns the only finding of the coverage check."""
        (finding,) = self.judge(*patches, overlay=overlay)["RST-COV-001"].findings
        return finding

    def _is_running(self, spaces):
        databases = self.admin.resource("apps/v1", "StatefulSet").list(spaces["shop"])
        agents = self.admin.resource("apps/v1", "DaemonSet").list(spaces["velero"])
        return all(obj["status"].get("readyReplicas") for obj in databases) and all(
            obj["status"]["numberReady"] == obj["status"]["desiredNumberScheduled"] > 0
            for obj in agents
        )

    def _run_checks(self, namespace, plan):
        reader = self.reader()
        judges = {"RST-COV-001": Judge(), "RST-VEL-008": Judge(), "RST-VEL-009": Judge()}
        check_coverage(reader, [namespace], judges["RST-COV-001"], plan)
        with suppress(NotEvaluated, ApiError):  # its judge then has no findings
            check_scope(reader, judges["RST-VEL-008"])
            check_last_success(reader, judges["RST-VEL-009"])

        judges["RST-CFG-001"] = Judge()
        with suppress(NotEvaluated):
            check_backups(reader, judges["RST-CFG-001"])
        return judges


@pytest.fixture(scope="module")
def lab(local_cluster, tmp_path_factory) -> Iterator[Lab]:
    folder = tmp_path_factory.mktemp("coverage")
    run = Run("r-coverage", "test", 2**31)
    admin = Cluster(local_cluster.state, LocalProvider(), run=run, private=folder)

    login = str(folder / "first-look")
    arguments = ["rbac", "--suite=restore", f"--write-kubeconfig={login}"]
    result = CliRunner().invoke(app, arguments, env={"KUBECONFIG": str(admin.state.kubeconfig)})
    assert result.exit_code == 0, result.output
    return Lab(admin, login, folder)


def schedule(**template):
    return {"kind": "Schedule", "patch": {"spec": {"template": template}}}


def pod_annotation(name, value):
    template = {"metadata": {"annotations": {f"backup.velero.io/{name}": value}}}
    return {"kind": "StatefulSet", "patch": {"spec": {"template": template}}}


def container(kind, field, value):
    step = {"op": "add", "path": f"/spec/template/spec/containers/0/{field}", "value": value}
    return {"kind": kind, "steps": [step]}


def obj(api_version, kind, name, namespace="${shop}", **fields):
    metadata = {"name": name, "namespace": namespace, "labels": fields.pop("labels", {})}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


def cronjob(name, *, suspend=False, host="", claim=""):
    job = {"name": "job", "image": "postgres:17", "env": [{"name": "PGHOST", "value": host}]}
    job["env"].append({"name": "RESTIC_REPOSITORY", "value": "s3:s3.amazonaws.com/backups"})
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}] if claim else []
    job["volumeMounts"] = [{"name": volume["name"], "mountPath": "/data"} for volume in volumes]
    pod = {"restartPolicy": "Never", "containers": [job], "volumes": volumes}
    spec = {
        "schedule": "0 0 29 2 *",
        "suspend": suspend,
        "jobTemplate": {"spec": {"template": {"spec": pod}}},
    }
    return obj("batch/v1", "CronJob", name, spec=spec, status={"lastSuccessfulTime": days_ago(1)})


def policy(action):
    rule = {"conditions": {"csi": {"driver": "ebs.csi.aws.com"}}, "action": {"type": action}}
    text = yaml_io.dump({"version": "v1", "volumePolicies": [rule]})
    return obj("v1", "ConfigMap", "volumes", "${velero}", data={"policy": text})


def backup(phase, **labels):
    status = {"phase": phase, "startTimestamp": days_ago(0.1)}
    return obj("velero.io/v1", "Backup", "last", "${velero}", labels=labels, spec={}, status=status)


ELSEWHERE = schedule(includedNamespaces=["${velero}"])
NO_SNAPSHOTS = schedule(snapshotVolumes=False)
WITH_POLICY = {"resourcePolicy": {"kind": "configmap", "name": "volumes"}}
WITHOUT_VELERO = [
    {"kind": kind, "delete": True} for kind in (*VELERO_KINDS, "Deployment", "DaemonSet")
]


class TestWithVelero:
    @pytest.fixture(scope="class", autouse=True)
    @classmethod
    def _kinds(cls, lab):
        snapshots = csi_snapshots.SYSTEM.fixtures / "crd.yaml"
        with defined(lab.admin, snapshots), lab.kinds("velero.io", *VELERO_KINDS):
            yield

    @pytest.mark.proof
    def test_the_good_set_up_passes(self, lab):
        verdicts = {check: judge.conclude()[0] for check, judge in lab.judge().items()}
        assert verdicts == {
            "RST-COV-001": PASSED,
            "RST-VEL-008": PASSED,
            "RST-VEL-009": PASSED,
            "RST-CFG-001": PASSED,
        }

    @pytest.mark.parametrize(
        "name",
        [
            pytest.param(name, marks=[pytest.mark.proof] if name == "namespace-renamed" else [])
            for name in MUTANTS
        ],
    )
    def test_the_mutant_fails(self, lab, name):
        """A database without a backup is never only a suggestion."""
        judges = lab.judge(mutant=MUTANTS[name])
        detection.assert_detected(MUTANTS[name], judges)
        assert [finding.suggestion for finding in judges["RST-COV-001"].findings] == [False]

    @pytest.mark.parametrize(
        ("patches", "overlay"),
        [
            pytest.param([schedule(includedNamespaces=["shop-*"])], [], id="pattern"),
            pytest.param(
                [NO_SNAPSHOTS, pod_annotation("backup-volumes", "logs,data")], [], id="opt-in"
            ),
            pytest.param(
                [NO_SNAPSHOTS, container("Deployment", "args/-", "--default-volumes-to-fs-backup")],
                [],
                id="server-default",
            ),
            pytest.param(
                [schedule(snapshotVolumes=False, **WITH_POLICY)], [policy("fs-backup")], id="policy"
            ),
            pytest.param([ELSEWHERE], [cronjob("dump", host="orders:5432")], id="dump"),
            pytest.param([ELSEWHERE], [cronjob("backup", claim="data-orders-0")], id="mounted"),
        ],
    )
    def test_any_way_to_copy_the_data_passes(self, lab, patches, overlay):
        assert lab.finding(*patches, overlay=overlay).verdict is PASSED

    @pytest.mark.parametrize(
        ("patches", "overlay", "code"),
        [
            pytest.param([schedule(**WITH_POLICY)], [policy("skip")], "excluded", id="policy"),
            pytest.param([schedule(**WITH_POLICY)], [], "schedule-inactive", id="missing-policy"),
            pytest.param(
                [
                    schedule(snapshotVolumes=False, defaultVolumesToFsBackup=True),
                    pod_annotation("backup-volumes-excludes", "data"),
                ],
                [],
                "excluded",
                id="opt-out",
            ),
            pytest.param(
                [ELSEWHERE],
                [cronjob("dump", host="orders:5432", suspend=True)],
                "schedule-inactive",
                id="suspended-dump",
            ),
            pytest.param(
                [ELSEWHERE], [cronjob("report", host="orders:5432")], "not-selected", id="client"
            ),
        ],
    )
    def test_what_only_looks_like_a_backup_fails(self, lab, patches, overlay, code):
        finding = lab.finding(*patches, overlay=overlay)
        assert (finding.verdict, finding.code) == (FAILED, code)

    @pytest.mark.parametrize(
        ("patches", "overlay"),
        [
            pytest.param([schedule(includedNamespaces=[placeholder("shop")])], [], id="redacted"),
            pytest.param([ELSEWHERE], [cronjob("dump")], id="dump-without-address"),
            pytest.param([ELSEWHERE], [backup("Completed")], id="unscheduled-backup"),
            pytest.param(
                [ELSEWHERE, container("StatefulSet", "env", [{"name": "WALG_S3_PREFIX"}])],
                [],
                id="own-archiving",
            ),
            pytest.param(
                [], [backup("Failed", **{"velero.io/schedule-name": "nightly"})], id="last-failed"
            ),
        ],
    )
    def test_what_cannot_be_known_neither_passes_nor_fails(self, lab, patches, overlay):
        assert lab.finding(*patches, overlay=overlay).verdict is SKIPPED

    def test_a_tool_that_is_not_read_may_cover_what_velero_does_not(self, lab):
        with lab.kinds("cr.kanister.io", "Blueprint"):
            finding = lab.finding(ELSEWHERE)
        assert (finding.verdict, "Kanister" in finding.seen) == (SKIPPED, True)

    def test_schedules_that_a_copy_lacks_are_not_taken_as_absent(self, lab):
        namespaces = lab.admin.resource("v1", "Namespace")

        def annotate(value):
            namespaces.patch(
                "kube-system", {"metadata": {"annotations": {origin.ANNOTATION: value}}}
            )

        annotate('{"unread": {"schedules.velero.io": "403 Forbidden"}}')
        try:
            finding = lab.finding({"kind": "Schedule", "delete": True})
        finally:
            annotate(None)
        assert finding.verdict is SKIPPED

    @pytest.mark.parametrize(("image", "is_suggestion"), [("kafka:4", True), ("wiki:2", False)])
    def test_only_replaceable_data_is_a_suggestion(self, lab, image, is_suggestion):
        finding = lab.finding(
            ELSEWHERE, container("StatefulSet", "image", image), {"kind": "Service", "delete": True}
        )
        assert (finding.verdict, finding.suggestion) == (FAILED, is_suggestion)

    def test_a_claim_that_is_mounted_as_a_cache_is_a_suggestion(self, lab):
        finding = lab.finding(
            ELSEWHERE,
            container("StatefulSet", "image", "scanner:2"),
            container("StatefulSet", "volumeMounts", [{"name": "data", "mountPath": "/.cache"}]),
            {"kind": "Service", "delete": True},
        )
        assert (finding.verdict, finding.suggestion) == (FAILED, True)

    def test_a_cache_in_a_sidecar_does_not_make_the_data_replaceable(self, lab):
        sidecar = {"name": "cache", "image": "redis:7"}
        step = {"op": "add", "path": "/spec/template/spec/containers/-", "value": sidecar}
        finding = lab.finding(ELSEWHERE, {"kind": "StatefulSet", "steps": [step]})
        assert (finding.verdict, finding.suggestion) == (FAILED, False)

    def test_a_claim_without_a_workload_is_reported_for_its_namespace(self, lab):
        renamed = schedule(includedNamespaces=["${shop}-old"])
        finding = lab.finding(renamed, {"kind": "StatefulSet", "delete": True})
        assert (finding.object.kind, finding.verdict, finding.suggestion) == (
            "Namespace",
            FAILED,
            False,
        )


BASES = {
    "volsync": volsync.SYSTEM.fixtures / "volsync.yaml",
    "k8up": k8up.SYSTEM.fixtures / "k8up.yaml",
}


class TestWithVolSyncAndK8up:
    MUTANTS = mutants_of(volsync) | mutants_of(k8up)

    @pytest.fixture(scope="class", autouse=True)
    @classmethod
    def _kinds(cls, lab):
        with (
            defined(lab.admin, volsync.SYSTEM.fixtures / "crd.yaml"),
            defined(lab.admin, k8up.SYSTEM.fixtures / "crd.yaml"),
        ):
            yield

    @pytest.mark.parametrize("tool", BASES)
    def test_the_good_set_up_passes_if_its_store_is_known(self, lab, tool):
        """Only a Secret has the address of VolSync's repository."""
        without = lab.judge(base=BASES[tool])["RST-COV-001"]
        with lab.reading_secrets():
            with_secrets = lab.judge(base=BASES[tool])["RST-COV-001"]

        verdicts = [f.verdict for f in (*without.findings, *with_secrets.findings)]
        assert verdicts == [SKIPPED if tool == "volsync" else PASSED, PASSED]

    @pytest.mark.parametrize("name", MUTANTS)
    def test_the_mutant_fails(self, lab, name):
        """Only a Secret has the address of VolSync's repository."""
        mutant = self.MUTANTS[name]
        with lab.reading_secrets():
            judges = lab.judge(mutant=mutant, base=BASES[mutant.base])
        detection.assert_detected(mutant, judges)


@pytest.mark.proof
class TestRestoreTests:
    BASE = postgres.SYSTEM.fixtures / "restore-test.yaml"
    MUTANTS = mutants_of(postgres)

    def judge(self, lab, mutant):
        # The Job needs the UID of its CronJob.
        namespace = lab.admin.create_namespace("shop")
        objects = manifests.load([self.BASE], {**times(), "shop": namespace, "cronjob": "unknown"})
        (owner,) = lab.admin.apply([each for each in objects if each["kind"] == "CronJob"])
        values = {"shop": namespace, "cronjob": owner["metadata"]["uid"]}

        judge = Judge()
        try:
            with kept(lab.admin, mutant, self.BASE, values):
                check_jobs_succeed(lab.reader(), RestorePlan(), judge)
        finally:
            lab.admin.delete_namespace(namespace, wait=False)
        return judge

    def test_one_that_succeeds_does_not_count_as_a_backup(self, lab):
        judge = self.judge(lab, Mutant(title="unchanged", checks=["RST-JOB-001"]))
        assert [finding.verdict for finding in judge.findings] == [SKIPPED]

    @pytest.mark.parametrize("name", MUTANTS)
    def test_the_mutant_fails(self, lab, name):
        mutant = self.MUTANTS[name]
        detection.assert_detected(mutant, {"RST-JOB-001": self.judge(lab, mutant)})


def test_a_cluster_without_a_tool_has_one_finding(lab):
    finding = lab.finding(*WITHOUT_VELERO)
    assert (finding.object.kind, finding.code) == ("Cluster", "no-backup-tool")
    assert "orders" in finding.seen


def test_a_cluster_without_claims_is_not_evaluated(lab):
    with pytest.raises(NotEvaluated):
        check_coverage(lab.admin, ["default"], Judge(), RestorePlan())


def test_schedules_that_cannot_be_listed_are_inconclusive(lab):
    roles = lab.admin.resource("rbac.authorization.k8s.io/v1", "ClusterRole")
    rules = roles.get(permissions.FIRST_LOOK)["rules"]
    fewer = [
        {**rule, "apiGroups": [group.replace("velero", "other") for group in rule["apiGroups"]]}
        for rule in rules
        if "apiGroups" in rule
    ]
    roles.patch(permissions.FIRST_LOOK, {"rules": fewer})
    try:
        with lab.kinds("velero.io", *VELERO_KINDS):
            finding = lab.finding()
    finally:
        roles.patch(permissions.FIRST_LOOK, {"rules": rules})
    assert finding.verdict is Verdict.INCONCLUSIVE


def test_regular_csi_snapshots_cover_a_claim_and_a_single_one_may(lab):
    def snapshot(days):
        spec = {"source": {"persistentVolumeClaimName": "data-orders-0"}}
        status = {"readyToUse": True, "creationTime": days_ago(days)}
        return obj(
            "snapshot.storage.k8s.io/v1", "VolumeSnapshot", f"day-{days}", spec=spec, status=status
        )

    with defined(lab.admin, csi_snapshots.SYSTEM.fixtures / "crd.yaml"):
        verdicts = [
            lab.finding(*WITHOUT_VELERO, overlay=map(snapshot, days)).verdict
            for days in ([1, 2, 3], [1], [30, 31, 32])
        ]
    assert verdicts == [PASSED, SKIPPED, FAILED]


def test_only_a_longhorn_job_that_backs_up_the_volume_covers_it(lab):
    api = "longhorn.io/v1beta2"
    driver = {
        "kind": "PersistentVolume",
        "patch": {"spec": {"csi": {"driver": "driver.longhorn.io"}}},
    }
    storage = [
        obj(
            api,
            "Volume",
            "${shop}-orders",
            spec={"numberOfReplicas": 3},
            status={"lastBackupAt": days_ago(1)},
        ),
        obj(
            api,
            "BackupTarget",
            "default",
            spec={"backupTargetURL": "nfs://10.9.9.9:/backups"},
            status={"available": True},
        ),
    ]

    def result(task, group):
        job = obj(
            api,
            "RecurringJob",
            "nightly",
            spec={"task": task, "groups": [group], "cron": "0 2 * * *"},
        )
        finding = lab.finding(*WITHOUT_VELERO, driver, overlay=[*storage, job])
        return finding.verdict, finding.code

    with defined(lab.admin, longhorn.SYSTEM.fixtures / "crd.yaml"):
        assert result("backup", "default") == (PASSED, "")
        assert result("backup", "gold") == (FAILED, "not-selected")
        assert result("snapshot", "default") == (FAILED, "same-storage")


def test_a_cloudnativepg_cluster_needs_an_active_scheduled_backup(lab):
    api = "postgresql.cnpg.io/v1"
    labelled = {
        "kind": "PersistentVolumeClaim",
        "patch": {"metadata": {"labels": {"cnpg.io/cluster": "orders"}}},
    }
    store = {"barmanObjectStore": {"destinationPath": "s3://orders/"}}
    database = obj(
        api,
        "Cluster",
        "orders",
        spec={"instances": 1, "backup": store},
        status={"lastSuccessfulBackup": days_ago(1)},
    )

    def result(*suspended):
        spec = {"cluster": {"name": "orders"}, "schedule": "0 0 2 * * *"}
        schedules = [
            obj(api, "ScheduledBackup", "daily", spec={**spec, "suspend": s}) for s in suspended
        ]
        finding = lab.finding(*WITHOUT_VELERO, labelled, overlay=[database, *schedules])
        return finding.verdict, finding.code

    with defined(lab.admin, cloudnativepg.SYSTEM.fixtures / "crd.yaml"):
        assert result(False) == (PASSED, "")
        assert result(True) == (FAILED, "schedule-inactive")
        assert result() == (FAILED, "not-selected")
