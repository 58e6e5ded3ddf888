"""Velero's own server beside a real control plane, its backups in an S3 service: the checks of them, and their mutants.

`ci/install/velero` provides the programs; where it cannot, nothing here is run. Hooks that work and files
that come back need pods that run: tests/kind/backups/test_velero.py.
"""

from __future__ import annotations

import gzip
import os
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.clusters.cluster import Cluster
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.kubernetes.objects import is_being_deleted
from pytest_k8sha.core.model import Run, Verdict, nonce
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.disaster_recovery.backup import plan
from pytest_k8sha.rules import mutants
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.systems.s3.bucket import opened
from pytest_k8sha.systems.velero import SYSTEM as VELERO_SYSTEM
from pytest_k8sha.systems.velero import archive, server
from pytest_k8sha.systems.velero import trial_restore as velero_restore
from pytest_k8sha.systems.velero.archive import API
from tests import detection, restore_objects
from tests.conftest import kept
from tests.integration.helpers import s3, velero_rig
from tests.integration.helpers.velero_rig import NODES, ROOT, Velero
from tests.restore_objects import ZONE

MUTANTS = {
    m.name: m for m in mutants.load([VELERO_SYSTEM.fixtures / "mutants" / "velero"]).values()
}
MOVES = "RST-VEL-006"
CHECKS = sorted(check for check in NODES if check.startswith("RST-VEL"))
NIGHTLY: dict[str, Any] = {
    "apiVersion": "velero.io/v1",
    "kind": "Schedule",
    "metadata": {"name": "nightly", "namespace": "velero"},
    "spec": {
        "schedule": "0 1 * * *",
        # nobody restores them.
        "template": {"includedNamespaces": ["vault"], "excludedResources": ["events", "rs"]},
    },
}
FIRST: dict[str, Any] = {
    "apiVersion": "scheduling.k8s.io/v1",
    "kind": "PriorityClass",
    "metadata": {"name": "vault-first"},
    "value": 1000,
}
CLUSTER = ["customresourcedefinitions", "priorityclasses"]
"""What a good backup holds that belongs to no namespace."""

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
"""A claim with a disk of a cloud; the S3 service knows such disks, too."""


def cellar(velero: Velero) -> None:
    """The cellar, and a backup of it with a snapshot of its disk."""
    import boto3

    disks = boto3.client(
        "ec2", endpoint_url=os.environ["AWS_ENDPOINT_URL_EC2"], region_name=s3.REGION, **s3.KEYS
    )
    volume = disks.create_volume(AvailabilityZone=f"{s3.REGION}a", Size=1)["VolumeId"]
    disks.close()
    cluster = velero.cluster
    cluster.apply([manifests.fill(one, {"volume": volume}) for one in yaml.safe_load_all(CELLAR)])
    claims = cluster.resource("v1", "PersistentVolumeClaim")
    eventually(
        lambda: claims.get("wine", "cellar")["status"]["phase"] == "Bound",
        what="it is bound",
        timeout=120,
    )
    place = {"provider": "velero.io/aws", "config": {"region": s3.REGION}}
    meta = {"name": "disks", "namespace": "velero"}
    cluster.apply(
        [{"apiVersion": API, "kind": "VolumeSnapshotLocation", "metadata": meta, "spec": place}]
    )
    velero.back_up("cellar", includedNamespaces=["cellar"], volumeSnapshotLocations=["disks"])


@pytest.fixture(scope="module", params=["moto", "minio"])
def velero(
    request: pytest.FixtureRequest, local_cluster: Any, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Velero]:
    """A backup ``good`` of the vault, as its schedule makes one, with what belongs to no namespace."""
    folder = tmp_path_factory.mktemp("velero")
    cluster = Cluster(
        local_cluster.state, LocalProvider(), run=Run("r-velero", "test", 2**31), private=folder
    )
    vault = manifests.load([ROOT / "fixtures" / "restore" / "vault.yaml"])
    for one in vault:
        one["metadata"].pop("finalizers", None)  # nobody here takes it off
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("K8SHA_STATE", str(local_cluster.settings.state))
        for kind in (("v1", "Namespace"), ("apiextensions.k8s.io/v1", "CustomResourceDefinition")):
            eventually(
                lambda kind=kind: not any(map(is_being_deleted, cluster.resource(*kind).list())),  # type: ignore[misc]
                what=f"each {kind[1]} of the previous set-up is gone",
                timeout=120,
            )
        cluster.apply([*vault, FIRST])
        try:
            with velero_rig.running(cluster, folder, minio=request.param == "minio") as found:
                found.apply([NIGHTLY])
                spec = {
                    "includedNamespaces": ["vault"],
                    "includedClusterScopedResources": CLUSTER,
                    "ttl": "720h0m0s",
                }
                said = found.back_up("good", {"velero.io/schedule-name": "nightly"}, **spec)
                assert said["phase"] == "Completed", found.server.log.read_text()[-4000:]
                cellar(found)
                yield found
        finally:
            cluster.resource("v1", "Namespace").delete("vault")
            for kind, name in (("Namespace", "cellar"), ("PersistentVolume", "wine")):
                if cluster.resource("v1", kind).find(name):
                    cluster.resource("v1", kind).delete(name)
            cluster.resource("scheduling.k8s.io/v1", "PriorityClass").delete("vault-first")
            cluster.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition").delete(
                "deeds.vault.example.com"
            )


def judged(
    velero: Velero, folder: Path, checks: list[str], **plan: Any
) -> tuple[dict[str, dict[str, Any]], str]:
    """The results by check of a run as a user starts it, and its output."""
    record = folder / nonce("record")
    argv: list[str | Path] = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-q"]
    argv += ["--k8sha-cluster", "local=local"]
    argv += ["--k8sha-restore", velero.write(folder, **plan), "--k8sha-record", record]
    nodes = [ROOT / "suites" / "restore" / NODES[check].rpartition("/")[2] for check in checks]
    done = processes.run([*argv, *nodes], env=dict(os.environ), cwd=ROOT, timeout=600, check=False)
    lines = hash_chain.read(record).lines if record.exists() else []
    results = [line["data"] for line in lines if line["kind"] == "result"]
    return {result["check"]: result for result in results}, done.stdout + done.stderr


def test_a_good_backup_passes(velero: Velero, tmp_path: Path) -> None:
    """Everything is in the archive, an object of a custom kind and one of no namespace included; it comes back in other
    namespaces, with a modifier, and in a new cluster. Where there is no hook and no volume, that is said."""
    (tmp_path / "modifiers.yaml").write_text(
        "version: v1\nresourceModifierRules:\n"
        "- conditions: {groupResource: configmaps, namespaces: [vault], resourceNameRegex: ^ledger$}\n"
        "  patches: [{operation: replace, path: /data/currency, value: CHF}]\n"
    )
    more = {
        "modifiers": "modifiers.yaml",
        "clusterScoped": ["PriorityClass"],
        "newCluster": {},
        "backup": "good",
    }
    results, output = judged(
        velero, tmp_path, [check for check in CHECKS if check != MOVES], **more
    )
    with velero.resting():
        moved, said = judged(velero, tmp_path, [MOVES], **more)
    results, output = {**results, **moved}, output + said
    wanted = {
        **dict.fromkeys(CHECKS, "passed"),
        **dict.fromkeys(["RST-VEL-005", "RST-VEL-007"], "not evaluated"),
    }
    assert {check: r["verdict"] for check, r in results.items()} == wanted, output
    for check, subjects in {
        "RST-VEL-001": {"Deed vault/main-street-1", "PriorityClass vault-first"},
        MOVES: {"Deed vault/main-street-1", "PriorityClass vault-first", "Namespace vault"},
    }.items():
        assert subjects <= {
            f["subject"] for f in results[check]["findings"] if f["verdict"] == "passed"
        }, check
    left = [item.key for item in opened(velero.store).items() if "/restores/" in item.key]
    assert left == [], "the logs of restores go with them"
    spaces = [one["metadata"] for one in velero.cluster.resource("v1", "Namespace").list()]
    assert [
        m["name"] for m in spaces if "restore" in m["name"] and not m.get("deletionTimestamp")
    ] == []


def test_a_restore_into_a_new_cluster_leaves_no_trace(
    velero: Velero, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The application comes back, and Velero writes neither to the bucket nor to the shared temporary directory."""
    application = [
        restore_objects.workload("taster", claims=["wine"], nodeSelector={ZONE: "eu-central-1a"}),
        restore_objects.service("taster"),
    ]
    for obj in application:
        obj["metadata"]["namespace"] = "cellar"
    velero.cluster.apply(application)
    velero.back_up("tasting", includedNamespaces=["cellar"], snapshotVolumes=False)
    for obj in application:
        velero.cluster.resource(obj["apiVersion"], obj["kind"]).delete("taster", "cellar")
    given = plan.load(
        velero.write(tmp_path, backup="tasting", namespaces=["cellar"], newCluster={})
    ).velero

    # Velero deletes its files with the Restore, so look while that exists.
    during = []
    inventory = velero_restore.backups.inventory

    def list_bucket(cluster: Cluster) -> Any:
        during.extend(opened(velero.store).items())
        return inventory(cluster)

    monkeypatch.setattr(velero_restore.backups, "inventory", list_bucket)
    shared = tmp_path / "shared"
    shared.mkdir()
    judge = Judge()
    with kept(tmp_path / "state", "new=local,nodes=1,sealed=true") as new, velero.resting():
        target = Cluster(
            new.state, LocalProvider(), run=Run("r-new", "test", 2**31), private=tmp_path
        )
        before = (opened(velero.store).items(), shared.stat().st_mtime_ns)
        monkeypatch.setenv("TMPDIR", str(shared))
        velero_restore.moves(
            judge, target, archive.read(given, tmp_path), given, tmp_path / "velero", None
        )

    assert (during, shared.stat().st_mtime_ns) == before
    assert judge.conclude()[0] is Verdict.PASSED, judge.findings
    assert restore_objects.results(judge.findings[-3:]) == {
        "PersistentVolumeClaim wine": "not evaluated",
        "Deployment taster": "passed",
        "Service taster": "passed",
    }


def test_the_velero_of_another_cluster_brings_it_back(
    velero: Velero, tmp_path: Path, tmp_path_factory: pytest.TempPathFactory
) -> None:
    """It finds the backup in the store that both read, and restores it into scratch namespaces, which go again. The
    definition of the custom kind is there already."""
    given = plan.load(velero.write(tmp_path, backup="good", otherCluster="west")).velero
    assert given
    judge, held = Judge(), archive.read(given, tmp_path)
    vault = manifests.load([ROOT / "fixtures" / "restore" / "vault.yaml"])
    with kept(tmp_path_factory.mktemp("west"), "west=local,nodes=1") as found, velero.resting():
        folder = tmp_path_factory.mktemp("velero-west")
        west = Cluster(
            found.state, LocalProvider(), run=Run("r-west", "test", 2**31), private=folder
        )
        definitions = [one for one in vault if one["kind"] == "CustomResourceDefinition"]
        west.apply(definitions)
        west.await_kinds(definitions)
        with server.running(west, folder) as other:
            other.keep(velero.store, read_only=True)
            velero_restore.restores(judge, west, held, given, source=velero.cluster)
        spaces = [one["metadata"] for one in west.resource("v1", "Namespace").list()]
    assert judge.conclude()[0] is Verdict.PASSED, judge.findings
    assert any(
        f.subject.endswith("/main-street-1") and f.verdict is Verdict.PASSED for f in judge.findings
    )
    assert [
        m["name"] for m in spaces if "restore" in m["name"] and not m.get("deletionTimestamp")
    ] == []


@pytest.mark.parametrize("name", sorted(MUTANTS))
def test_the_mutant_fails_its_checks(name: str, velero: Velero, tmp_path: Path) -> None:
    """Velero itself says `Completed` of a backup that lacks a kind; the check does not."""
    mutant = MUTANTS[name]
    served = {(kind.api_version, kind.kind) for kind in velero.cluster.client.discovery.kinds}
    if unserved := {
        one["kind"] for one in mutant.overlay if (one["apiVersion"], one["kind"]) not in served
    }:
        version = velero.cluster.capabilities.version
        pytest.skip(
            f"Kubernetes {version} does not serve {', '.join(sorted(unserved))}: K8SHA_BIN_DIR with 1.36 does"
        )
    for file, text in mutant.files.items():
        (tmp_path / file).write_text(text)
    for one in mutant.overlay:
        # Each when the one before is worked on: a location may break after its backup.
        velero.apply([one])
    given = manifests.fill(mutant.plan, {"folder": str(tmp_path)})
    try:
        if any(one["metadata"]["name"] == name for one in mutant.overlay) and "hook" not in name:
            assert velero.status("Backup", name)["phase"] == "Completed"
        for check in mutant.checks:
            part = detection.only(mutant, check)
            if check == MOVES:
                with velero.resting():
                    results, said = judged(velero, tmp_path, [check], **given)
                assert results[check]["verdict"] == Verdict.FAILED, said
                detection.assert_detected(part, results)
                continue
            # Admission does what a policy says a moment after that was made, and so long what an earlier one said.
            # Each look may be a restore, which takes its time.
            eventually(
                lambda check=check, part=part: detection.mismatch(
                    part, {check: velero.ask(tmp_path, check, **given)}
                ),
                what=f"{check} fails on {name}",
                timeout=300,
                accept=lambda mismatch: not mismatch,
                describe=str,
            )
    finally:
        for one in {(one["kind"], one["metadata"]["name"]): one for one in mutant.overlay}.values():
            meta = one["metadata"]
            velero.cluster.resource(one["apiVersion"], one["kind"]).delete(
                meta["name"], meta.get("namespace", "")
            )


def test_a_volume_with_a_snapshot_is_saved(velero: Velero, tmp_path: Path) -> None:
    """By Velero's own plugin, which asks the cloud for it. Of another namespace that backup says nothing."""
    answer = velero.ask(tmp_path, "RST-VEL-007", backup="cellar", namespaces=["cellar"])
    assert answer.verdict is Verdict.PASSED, answer.reason
    answer = velero.ask(tmp_path, "RST-VEL-007", backup="cellar", namespaces=["cellar", "vault"])
    assert answer.verdict is Verdict.INCONCLUSIVE, answer.reason


def test_a_schedule_may_have_a_resource_policy(velero: Velero, tmp_path: Path) -> None:
    """One by which Velero saves every volume passes. One that nobody understands leaves it open."""
    name, cluster = "policed-cellar", velero.cluster
    policy = "version: v1\nvolumePolicies:\n- {conditions: {csi: {driver: ebs.csi.aws.com}}, action: {type: %s}}\n"
    about = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": name, "namespace": "velero"},
    }
    template = {
        "includedNamespaces": ["cellar"],
        "volumeSnapshotLocations": ["disks"],
        "resourcePolicy": {"kind": "configmap", "name": name},
        "ttl": "720h0m0s",
    }
    schedule = {**NIGHTLY, "metadata": {"name": name, "namespace": "velero"}}
    schedule["spec"] = {"schedule": "0 1 * * *", "template": template}
    cluster.apply([{**about, "data": {"policy.yaml": policy % "snapshot"}}])
    try:
        velero.apply([schedule])
        velero.back_up(name, {"velero.io/schedule-name": name}, **template)
        for check in ("RST-VEL-004", "RST-VEL-007"):
            answer = velero.ask(tmp_path, check, backup=name, namespaces=["cellar"])
            assert answer.verdict is Verdict.PASSED, answer.reason
        cluster.apply([{**about, "data": {"policy.yaml": policy % "forget"}}])
        answer = velero.ask(tmp_path, "RST-VEL-004", namespaces=["cellar"])
        assert (answer.verdict, "action" in answer.reason) == (Verdict.INCONCLUSIVE, True), (
            answer.reason
        )
    finally:
        cluster.resource(API, "Schedule").delete(name, "velero")
        cluster.resource("v1", "ConfigMap").delete(name, "velero")


JOB: dict[str, Any] = {
    "template": {"spec": {"restartPolicy": "Never", "containers": [{"name": "m", "image": "m"}]}}
}
LIVE: list[dict[str, Any]] = [
    {
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": {"name": "mirror", "namespace": "vault"},
        "spec": {"schedule": "0 3 * * *", "jobTemplate": {"spec": JOB}},
    },
    {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "Ingress",
        "metadata": {"name": "front", "namespace": "vault"},
        "spec": {"defaultBackend": {"service": {"name": "counter", "port": {"number": 80}}}},
    },
]


def test_a_trial_takes_no_users_and_runs_no_jobs(
    velero: Velero, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """What would be at work beside the application is not restored there; all else of the namespace is."""
    cluster, there, delete = velero.cluster, set[str](), velero.cluster.delete_namespace

    def look(name: str, **how: Any) -> None:
        for kind in (*((one["apiVersion"], one["kind"]) for one in LIVE), ("v1", "Secret")):
            there.update(
                f"{kind[1]} {one['metadata']['name']}" for one in cluster.resource(*kind).list(name)
            )
        delete(name, **how)

    monkeypatch.setattr(cluster, "delete_namespace", look)
    cluster.apply(LIVE)
    try:
        velero.back_up("live", includedNamespaces=["vault"])
        answer = velero.ask(tmp_path, "RST-VEL-003", backup="live")
    finally:
        for one in LIVE:
            cluster.resource(one["apiVersion"], one["kind"]).delete(
                one["metadata"]["name"], "vault"
            )
    assert answer.verdict is Verdict.PASSED, answer.reason
    assert there == {"Secret combination"}
    assert "CronJob vault/mirror" in answer.describe(Verdict.NOT_EVALUATED)


def test_a_store_without_the_backup_leaves_it_open(velero: Velero, tmp_path: Path) -> None:
    """A backup that is not there is neither complete nor not."""
    for check in ("RST-VEL-001", "RST-VEL-002"):
        answer = velero.ask(tmp_path, check, backup="nobody")
        assert answer.verdict is Verdict.INCONCLUSIVE, answer.reason


def test_what_was_changed_in_the_store_is_seen(velero: Velero, tmp_path: Path) -> None:
    """Between the backup and its restore: a whole archive of something else, and one that was cut."""
    import boto3

    bucket, writer = (
        opened(velero.store),
        boto3.client("s3", s3.REGION, endpoint_url=velero.store.endpoint, **s3.KEYS),
    )
    for item in bucket.items():
        if "/backups/good/" in item.key:
            content = cut = bucket.get(item.key)
            if item.key.endswith("/good.tar.gz"):
                content = gzip.compress(gzip.decompress(content).replace(b'"EUR"', b'"USD"'))
                cut = cut[: len(cut) // 2]
            for name, body in (("changed", content), ("cut", cut)):
                writer.put_object(
                    Bucket=velero.store.bucket, Key=item.key.replace("good", name), Body=body
                )
    writer.close()
    answer = velero.ask(tmp_path, "RST-VEL-001", backup="changed")
    assert answer.verdict is Verdict.FAILED, answer.reason
    assert detection.failures(answer)[0] == ("ConfigMap vault/ledger", "differs-from-backup"), (
        answer.describe()
    )
    assert "data.currency" in answer.describe()
    answer = velero.ask(tmp_path, "RST-VEL-001", backup="cut")
    assert set(detection.failures(answer)) == {("backup cut", "unreadable-backup")}, answer.reason
