"""What a trial restore by Velero has to bring, what it leaves out, and which files came back."""

from __future__ import annotations

import copy
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from ci.generators import systems
from pytest_k8sha.clusters.kube import normalize
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups.restore import driver
from pytest_k8sha.experiments.backups.volumes.file_digests import Entry, Tree
from pytest_k8sha.systems.velero import expected, server, stored_restore, volumes
from pytest_k8sha.systems.velero import trial_restore as velero_restore
from pytest_k8sha.systems.velero.restore_plan_sections import VeleroPlan
from tests.unit.addon_clusters import resource
from tests.unit.velero_backups import BINDING, CLAIM, RECLAIM, rules, stored, wanted


def restorable(backup, **plan):
    return stored_restore.NewClusterRestore(backup, wanted(**plan), Path(), None).restorable


def modifiers_file(text, folder):
    rules(text, folder)
    return folder / "modifiers.yaml"


def test_what_a_restore_has_to_bring(tmp_path: Path) -> None:
    """Objects after the modifiers. What has run to its end, and a volume that its claim gets anew, do not come back."""
    done = {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "j"},
        "status": {"completionTime": "x"},
    }
    volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "v"}}
    gone = {**volume, "spec": {"persistentVolumeReclaimPolicy": "Delete"}}
    text = "- conditions: {groupResource: '**', namespaces: [shop]}\n  patches: [{operation: remove, path: /spec}]\n"
    found = restorable(stored(CLAIM, BINDING, done, gone), modifiers=modifiers_file(text, tmp_path))
    assert set(found) == {Key.of(CLAIM), Key.of(BINDING)}
    assert "spec" not in found[Key.of(CLAIM)]


@pytest.mark.parametrize(
    ("value", "restored"),
    [("3", 3), ("'3'", 3), ("true", True), ("1.5", 1.5), ("fast", "fast"), ("'\"3\"'", "3")],
)
def test_a_value_of_a_modifier_needs_no_quotation_marks(
    value: str, restored: Any, tmp_path: Path
) -> None:
    """Velero reads the file by sigs.k8s.io/yaml, which makes a text of a number (internal/resourcemodifiers)."""
    patch = f"{{operation: add, path: /spec/extra, value: {value}}}"
    text = f"- conditions: {{groupResource: '**'}}\n  patches: [{patch}]\n"
    found = restorable(stored(CLAIM), modifiers=modifiers_file(text, tmp_path))
    assert found[Key.of(CLAIM)]["spec"]["extra"] == restored


SNAPSHOT = {"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": "old"}


def noted(claim: dict[str, Any], *names: str) -> dict[str, Any]:
    """A claim as Velero 1.18 writes it into the archive, with a CSI snapshot (pkg/backup/actions/csi/pvc_action.go)."""
    copied = copy.deepcopy(claim)
    copied["metadata"]["labels"] |= {
        "velero.io/backup-name": "b",
        "velero.io/volume-snapshot-name": "velero-mysql-0-x",
    }
    copied["metadata"]["annotations"] = dict.fromkeys(names, "x")
    return copied


@pytest.mark.parametrize(
    ("live", "archived", "equal"),
    [
        ({}, CLAIM, True),
        (
            {},
            noted(
                CLAIM,
                "velero.io/volume-snapshot-name",
                "backup.velero.io/must-include-additional-items",
            ),
            True,
        ),
        ({}, noted(CLAIM, "velero.io/volume-snapshot-name", "velero.io/data-upload-name"), True),
        # pkg/backup/actions/backup_pv_action.go.
        ({"dataSource": SNAPSHOT, "dataSourceRef": SNAPSHOT}, CLAIM, True),
        ({"selector": {"matchLabels": {"disk": "fast"}}}, CLAIM, True),
        ({"selector": {"matchLabels": {"disk": "fast"}}, "storageClassName": ""}, CLAIM, False),
        ({"resources": {"requests": {"storage": "2Gi"}}}, CLAIM, False),
        ({}, noted(CLAIM, "team"), False),
    ],
)
def test_a_claim_in_an_archive_is_the_same_with_what_velero_notes(
    live: dict[str, Any], archived: dict[str, Any], equal: bool
) -> None:
    """Velero adds labels and annotations, and takes away where the volume came from. What a user wrote counts."""
    pair = ({**CLAIM, "spec": {**CLAIM["spec"], **live}}, archived)
    one, other = (normalize.normal(expected.comparable(obj)) for obj in pair)
    assert (one == other) is equal


def test_a_restore_without_volumes_brings_no_snapshots() -> None:
    """With ``restorePVs: false`` Velero skips them (pkg/restore/actions/csi), and the claim comes back."""
    meta = {"name": "velero-mysql-0-x", "namespace": "shop"}
    snapshot = {
        "apiVersion": "snapshot.storage.k8s.io/v1",
        "kind": "VolumeSnapshot",
        "metadata": meta,
    }
    content = {**snapshot, "kind": "VolumeSnapshotContent", "metadata": {"name": "content"}}
    assert [*restorable(stored(CLAIM, snapshot, content))] == [Key.of(CLAIM)]


def test_a_restore_brings_none_of_velero_s_own_backups() -> None:
    """They come from the object store (velero, pkg/controller/restore_controller.go). Another system's kind of a name
    like that is restored."""
    kinds = {"backups": "Backup", "restores": "Restore", "backuprepositories": "BackupRepository"}
    own = [kinds[name.partition(".")[0]] for name in systems.load("velero").each("not_restored")]
    meta = {"name": "nightly", "namespace": "shop"}
    objects = [
        {"apiVersion": "velero.io/v1", "kind": kind, "metadata": meta}
        for kind in [*own, "Schedule"]
    ]
    objects.append({"apiVersion": "postgresql.cnpg.io/v1", "kind": "Backup", "metadata": meta})
    restored = restorable(stored(*objects))
    assert [(key.group, key.kind) for key in restored] == [
        ("velero.io", "Schedule"),
        ("postgresql.cnpg.io", "Backup"),
    ]


@pytest.mark.parametrize(("newest", "queue"), [("backup-queue,backup", True), ("backup", False)])
def test_a_server_receives_the_controllers_that_it_has(
    newest: str, queue: bool, tmp_path: Path
) -> None:
    """Velero 1.17 and older have no `backup-queue`, and end at once on a name that they do not know
    (velero, pkg/cmd/server/server.go)."""
    program = tmp_path / "velero"
    listed = f"{systems.load('velero')['controllers']} {newest},backup-sync,gc,restore,schedule"
    program.write_text(
        f"#!/bin/sh\necho '      --disable-controllers strings   {listed}'\necho '  -h, --help'\n"
    )
    program.chmod(0o755)
    assert server.makers_of(program) == [
        "backup",
        *["backup-queue"] * queue,
        "backup-sync",
        "gc",
        "schedule",
    ]


@pytest.mark.parametrize(
    ("entry", "verdict"),
    [
        (None, Verdict.FAILED),
        ({"skipped": True, "skippedReason": "by policy"}, Verdict.FAILED),
        ({"backupMethod": "PodVolumeBackup", "result": "failed"}, Verdict.FAILED),
        (
            {"backupMethod": "PodVolumeBackup", "result": "succeeded", "pvbInfo": {"size": 9}},
            Verdict.PASSED,
        ),
        (
            {"backupMethod": "PodVolumeBackup", "result": "succeeded", "pvbInfo": {}},
            Verdict.INCONCLUSIVE,
        ),
        ({"backupMethod": "NativeSnapshot", "result": "succeeded"}, Verdict.PASSED),
        ({"backupMethod": "CSISnapshot", "csiSnapshotInfo": {"ReadyToUse": True}}, Verdict.PASSED),
        ({"backupMethod": "CSISnapshot", "csiSnapshotInfo": {"ReadyToUse": None}}, Verdict.FAILED),
        # As Velero 1.14 and older have it (internal/volume/volumes_information.go).
        (
            {"backupMethod": "CSISnapshot", "csiSnapshotInfo": {"snapshotHandle": "a"}},
            Verdict.INCONCLUSIVE,
        ),
        ({"backupMethod": "PodVolumeBackup", "pvbInfo": {"size": 9}}, Verdict.INCONCLUSIVE),
        (
            {
                "backupMethod": "CSISnapshot",
                "csiSnapshotInfo": {"ReadyToUse": True},
                "snapshotDataMovementInfo": {"Phase": "Failed"},
            },
            Verdict.FAILED,
        ),
        # What the driver called ready, and Velero then could not finish.
        (
            {
                "backupMethod": "CSISnapshot",
                "result": "failed",
                "csiSnapshotInfo": {"ReadyToUse": True},
            },
            Verdict.FAILED,
        ),
        (
            {
                "backupMethod": "CSISnapshot",
                "snapshotDataMovementInfo": {"Phase": "Completed", "size": 9},
            },
            Verdict.PASSED,
        ),
        (
            {
                "backupMethod": "CSISnapshot",
                "snapshotDataMovementInfo": {"Phase": "Completed", "size": 0},
            },
            Verdict.INCONCLUSIVE,
        ),
    ],
)
def test_what_was_saved_of_a_volume(entry: dict[str, Any] | None, verdict: Verdict) -> None:
    """Each way that Velero has, done, failed and left out; a volume that it does not mention comes back empty."""
    claim = {**CLAIM, "spec": {"volumeName": "pvc-1"}}
    backup = stored(claim)
    backup.volumes = [{"pvcNamespace": "shop", "pvcName": "mysql-0", **entry}] if entry else []
    given = VeleroPlan.model_validate(
        {"store": {"name": "s", "bucket": "b"}, "namespaces": ["shop"]}
    )
    judge = Judge()
    volumes.check_volume_data(backup, given, judge)
    assert judge.conclude()[0] is verdict


def test_a_skipped_volume_needs_a_new_backup() -> None:
    """A change of the Schedule does not change a stored backup, and a resource policy overrides the default method."""
    backup = stored({**CLAIM, "spec": {"volumeName": "pvc-1"}})
    backup.volumes = [{"pvcNamespace": "shop", "pvcName": "mysql-0", "skipped": True}]
    judge = Judge()

    volumes.check_volume_data(backup, wanted(namespaces=["shop"]), judge)

    (failure,) = [finding for finding in judge.findings if finding.is_failed]
    assert "resource policy" in failure.remedy
    assert failure.remedy.endswith("create a new backup")


def pod_of_claim(phase: str = "Running", containers: str = "containers") -> dict[str, Any]:
    container = {"name": "db", "volumeMounts": [{"name": "data", "mountPath": "/db"}]}
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": "mysql-0"}}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "mysql-0", "namespace": "shop"},
        "spec": {"containers": [{"name": "idle"}], containers: [container], "volumes": [volume]},
        "status": {"phase": phase},
    }


def volume_of_claim(**spec: Any) -> dict[str, Any]:
    metadata = {"name": "pvc-1"}
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec}


@pytest.mark.parametrize(
    ("objects", "method", "causes"),
    [
        ([pod_of_claim()], "", {"resource policy"}),
        ([], "", {"spec.containers", "resource policy"}),
        ([pod_of_claim("Succeeded")], "", {"spec.containers", "resource policy"}),
        ([pod_of_claim(containers="initContainers")], "", {"spec.containers", "resource policy"}),
        ([pod_of_claim(), volume_of_claim(hostPath={"path": "/db"})], "", {"hostPath"}),
        ([volume_of_claim(volumeMode="Block", csi={"driver": "a"})], "", {"snapshotMoveData"}),
        ([pod_of_claim()], "PodVolumeBackup", {"backup describe b"}),
    ],
)
def test_the_remedy_names_what_keeps_file_system_backup_from_a_volume(objects, method, causes):
    """Velero completes the backup in most of these cases, and another one would lack the volume again."""
    claim = {**CLAIM, "spec": {"volumeName": "pvc-1"}}
    backup = stored(claim, *objects, spec={"defaultVolumesToFsBackup": True})
    entry = {"backupMethod": method, "result": "failed"}
    backup.volumes = [{"pvcNamespace": "shop", "pvcName": "mysql-0", **entry}]
    judge = Judge()

    volumes.check_volume_data(backup, wanted(namespaces=["shop"]), judge)

    (failure,) = [finding for finding in judge.findings if finding.is_failed]
    known = {
        "resource policy",
        "spec.containers",
        "hostPath",
        "snapshotMoveData",
        "backup describe b",
    }
    assert {cause for cause in known if cause in failure.remedy} == causes


def test_whose_disks_a_trial_leaves_alone() -> None:
    """Only a volume whose data a restore copies may come back beside the application: of any other it could be the very
    disk, which would then go with the scratch namespace."""
    backup = stored({**CLAIM, "spec": {"volumeName": "pvc-1"}})
    for methods, alone in (
        ([], True),
        (["NativeSnapshot"], True),
        ([""], True),
        (["PodVolumeBackup"], False),
        (["CSISnapshot"], False),
        (["PodVolumeBackup", "NativeSnapshot"], True),
    ):
        backup.volumes = [
            {"pvcNamespace": "shop", "pvcName": "mysql-0", "backupMethod": one} for one in methods
        ]
        assert bool(volumes.on_disks(backup)) is alone, methods
    # One of which nothing was saved comes back as a new volume, where the old one goes with its claim.
    for policy, alone in (("Delete", False), ("Retain", True)):
        volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "pvc-1"}}
        backup = stored(
            {**CLAIM, "spec": {"volumeName": "pvc-1"}}, {**volume, "spec": {RECLAIM: policy}}
        )
        backup.volumes = [{"pvcNamespace": "shop", "pvcName": "mysql-0", "skipped": True}]
        assert bool(volumes.on_disks(backup)) is alone, policy


def in_copy(obj):
    return {**obj, "metadata": {**obj["metadata"], "namespace": "copy"}}


def test_velero_receives_the_exclusions(prod) -> None:
    """What is at work outside, and the kinds that the plan leaves out: neither is restored nor missed."""
    objects = [resource(kind, "shop/o") for kind in ("HTTPProxy", "Secret", "ConfigMap")]
    backup, judge = stored(*objects), Judge()
    backup.resources[Key.of(objects[0])] = "httpproxies.projectcontour.io"
    prod.objects.append(in_copy(objects[2]))

    velero_restore.restores(judge, prod, backup, wanted(excluded=["Secret"], isolated=False))

    assert prod.restore_spec["excludedResources"] == ["httpproxies.projectcontour.io", "secret"]
    assert {finding.subject: str(finding.verdict) for finding in judge.findings} == {
        "isolation of the restored pods": "not evaluated",
        "HTTPProxy shop/o": "not evaluated",
        "Secret shop/o": "not evaluated",
        "ConfigMap copy/o": "passed",
    }


SETTINGS = resource("ConfigMap", "shop/settings")


def verdict_of(cluster, *objects, **plan):
    judge = Judge()
    cluster.objects.append(in_copy(SETTINGS))
    plan = wanted(isolated=False, **plan)
    velero_restore.restores(judge, cluster, stored(SETTINGS, *objects), plan)
    return judge.conclude()[0]


@pytest.mark.parametrize(
    ("status", "verdict"),
    [({}, Verdict.PASSED), ({"phase": "PartiallyFailed", "errors": 1}, Verdict.INCONCLUSIVE)],
)
def test_equal_objects_do_not_pass_if_velero_reports_an_error(prod, status, verdict):
    """The error may be that of a volume whose files cannot be compared."""
    prod.status |= status

    assert verdict_of(prod) is verdict


@pytest.mark.parametrize(
    ("before", "after", "verdict"),
    [
        ("True", "True", Verdict.PASSED),
        ("True", "False", Verdict.INCONCLUSIVE),
        ("False", "False", Verdict.PASSED),
    ],
)
def test_a_custom_resource_that_was_ready_must_be_ready_again(prod, before, after, verdict):
    def database(ready):
        status = {"conditions": [{"type": "Ready", "status": ready}]}
        return resource("Database.example.com", "shop/db") | {"status": status}

    prod.objects.append(in_copy(database(after)))

    assert verdict_of(prod, database(before), allowKinds=["Database"]) is verdict


@pytest.mark.parametrize(
    ("is_restored", "allowed", "verdict"),
    [
        (True, [], Verdict.INCONCLUSIVE),
        (False, ["Database"], Verdict.INCONCLUSIVE),
        (False, [], Verdict.PASSED),
    ],
    ids=["without a ready pod", "not created by its operator", "left out with its owner"],
)
def test_the_workload_of_an_operator_must_come_back(prod, is_restored, allowed, verdict):
    database = resource("Database.example.com", "shop/db")
    database["metadata"]["uid"] = "database"
    workload = resource("StatefulSet.apps", "shop/db", "{template: {spec: {containers: []}}}")
    owner = {"kind": "Database", "uid": "database", "controller": True}
    workload["metadata"] |= {"uid": "set", "ownerReferences": [owner]}
    prod.objects += [in_copy(database)] if allowed else []
    prod.objects += [in_copy(workload)] if is_restored else []

    assert verdict_of(prod, database, workload, allowKinds=allowed) is verdict


@pytest.mark.parametrize(
    ("space", "left"), [("shop", ["persistentvolumeclaims", "persistentvolumes"]), ("bank", [])]
)
def test_a_disk_elsewhere_leaves_no_volume_out(
    prod, space: str, left: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """A backup of all namespaces may hold the disk of one that the plan does not name: that is not restored, and the
    others' files must come back all the same."""
    spec = {"volumeName": "pvc-1"}
    disk = {**CLAIM, "metadata": {"name": "disk", "namespace": space}, "spec": spec}
    backup, judge, read = stored({**CLAIM, "spec": spec}, disk, SETTINGS), Judge(), []
    backup.volumes = [
        {"pvcNamespace": "shop", "pvcName": "mysql-0", "backupMethod": "PodVolumeBackup"},
        {"pvcNamespace": space, "pvcName": "disk", "backupMethod": "NativeSnapshot"},
    ]
    monkeypatch.setattr(volumes, "judge_restored_files", lambda *_: read.append("files"))
    velero_restore.restores(judge, prod, backup, wanted(isolated=False))
    assert prod.restore_spec["excludedResources"] == left
    open_ = [
        finding.subject for finding in judge.findings if finding.verdict is Verdict.INCONCLUSIVE
    ]
    assert (read, f"PersistentVolumeClaim {space}/disk: files" in open_) == (
        ([], True) if left else (["files"], False)
    )


def test_a_namespace_that_the_backup_lacks_is_not_passed(
    prod, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """What the backup holds of the other one comes back and has its data; of this one nothing was looked at."""
    backup = stored({**CLAIM, "spec": {"volumeName": "pvc-1"}})
    saved = {"backupMethod": "PodVolumeBackup", "result": "succeeded", "pvbInfo": {"size": 9}}
    backup.volumes = [{"pvcNamespace": "shop", "pvcName": "mysql-0", **saved}]
    prod.objects += [{**CLAIM, "spec": {}}, in_copy({**CLAIM, "spec": {}})]
    prod.apply = lambda _: None
    monkeypatch.setattr(driver, "await_outcome", lambda *_, **__: [])
    monkeypatch.setattr(stored_restore.private_store, "_download", lambda *_: {})
    velero = SimpleNamespace(keep=lambda *_, **__: None)
    monkeypatch.setattr(server, "running", lambda *_, **__: nullcontext(velero))
    monkeypatch.setattr(volumes, "judge_restored_files", lambda *_: None)
    looks = (
        lambda judge, given: velero_restore.restores(judge, prod, backup, given),
        lambda judge, given: velero_restore.moves(judge, prod, backup, given, tmp_path, None),
        lambda judge, given: volumes.check_volume_data(backup, given, judge),
    )
    for number, look in enumerate(looks):
        for namespaces, verdict in (
            (["shop"], Verdict.PASSED),
            (["shop", "crm"], Verdict.INCONCLUSIVE),
        ):
            judge = Judge()
            look(judge, wanted(namespaces=namespaces, newCluster={}, isolated=False))
            assert judge.conclude()[0] is verdict, (number, judge.findings)
    # Nor is it said that there is no volume, where nobody knows.
    judge = Judge()
    volumes.check_volume_data(stored(CLAIM), wanted(namespaces=["shop", "crm"]), judge)
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE


def test_a_cluster_that_is_only_read_leaves_no_restore_open() -> None:
    """Its objects have come back in another one; that its files may not be read is told."""
    backup, judge = stored({**CLAIM, "spec": {"volumeName": "pvc-1"}}), Judge()
    source: Any = SimpleNamespace(name="prod", ceiling=Impact.REHEARSE)
    other: Any = SimpleNamespace(capabilities=SimpleNamespace(known={"nodes:real"}))
    volumes.judge_restored_files(judge, source, other, backup, wanted(), {"shop": "new"})
    assert [finding.verdict for finding in judge.findings] == [Verdict.NOT_EVALUATED]


@pytest.mark.parametrize(
    ("ceiling", "error", "said"),
    [
        (Impact.OBSERVE, NotEvaluated, "needs disrupt"),
        (Impact.DISRUPT, Inconclusive, "has not synced the backup"),
    ],
)
def test_another_cluster_must_allow_the_restore_and_know_the_backup(
    ceiling: Impact, error: type[Exception], said: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Else nothing is made there: no namespace, and no restore that could only fail."""
    monkeypatch.setattr(stored_restore, "_SYNC_TIMEOUT", 0.01)
    there = SimpleNamespace(find=lambda *_: None)
    cluster: Any = SimpleNamespace(name="west", ceiling=ceiling, resource=lambda *_: there)
    with pytest.raises(error, match=said):
        velero_restore.restores(
            Judge(), cluster, stored(CLAIM), wanted(otherCluster="west"), source=cluster
        )
    with pytest.raises(ValueError, match="not both"):
        wanted(otherCluster="west", newCluster={})


def test_another_cluster_may_have_a_backup_of_the_same_name(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Its own, of the same schedule or before the same upgrade: that this comes back there says nothing of ours."""
    monkeypatch.setattr(stored_restore, "_SYNC_TIMEOUT", 0.01)
    backup = stored(CLAIM)
    backup.about["status"] |= {
        "startTimestamp": "2026-12-17T01:00:00Z",
        "completionTimestamp": "2026-12-17T01:01:00Z",
    }
    own = {"status": {**backup.status, "startTimestamp": "2026-12-17T01:00:20Z"}}
    cluster: Any = SimpleNamespace(name="west", ceiling=Impact.DISRUPT)
    for known, error in ((own, Inconclusive), ({"status": backup.status}, None)):
        cluster.resource = lambda *_, known=known: SimpleNamespace(find=lambda *_: known)
        with pytest.raises(error, match="has not synced") if error else nullcontext():
            stored_restore.await_backup(cluster, backup, wanted(otherCluster="west"))


def file(
    content: str = "1961", *, written: int = 10, changed: int = 10, mode: int = 0o644
) -> Entry:
    return Entry(0x8000 | mode, 0, 0, content, written, changed)


@pytest.mark.parametrize(
    ("found", "verdict"),
    [
        ({"year": file(changed=90), "cork": file(changed=90)}, Verdict.PASSED),
        (
            {"year": file(changed=90), "cork": file("new", written=90, changed=90)},
            Verdict.INCONCLUSIVE,
        ),
        ({}, Verdict.FAILED),
        ({"other": file(written=90, changed=90)}, Verdict.FAILED),
        ({"year": file("1962", changed=90), "cork": file(changed=90)}, Verdict.FAILED),
        ({"year": file(mode=0o600, changed=90), "cork": file(changed=90)}, Verdict.FAILED),
        ({"year": file(changed=90)}, Verdict.INCONCLUSIVE),
        (
            {"year": file(written=90, changed=90), "cork": file(written=90, changed=90)},
            Verdict.INCONCLUSIVE,
        ),
    ],
)
def test_which_files_came_back(found: Tree, verdict: Verdict) -> None:
    """An empty volume and another content are seen. What the application that started there may have done is neither: a
    new file of an old name, even an equal one, proves no restore."""
    backup = stored()
    backup.about["status"]["startTimestamp"] = "1970-01-01T00:01:00Z"
    source = {"year": file(), "cork": file(), "door": file(changed=70), ".": Entry(0x41ED, 0, 0)}
    assert volumes.compared(source, found, backup)[0] is verdict
    assert volumes.compared({"door": file(changed=70)}, found, backup)[0] is Verdict.INCONCLUSIVE


@pytest.mark.parametrize(
    ("anew", "content", "verdict"),
    [
        (999, "0 bytes, e3b0", Verdict.INCONCLUSIVE),
        (999, "9 bytes, 0815", Verdict.INCONCLUSIVE),
        (500, "9 bytes, 0815", Verdict.INCONCLUSIVE),
        (1, "0 bytes, e3b0", Verdict.INCONCLUSIVE),
        (7, "9 bytes, 0815", Verdict.PASSED),
    ],
)
def test_a_volume_that_the_application_filled_is_not_restored(
    anew: int, content: str, verdict: Verdict
) -> None:
    """Of 1,000 files it may write a few anew when it starts. Where that is half of them, or one is empty that was not,
    it is unknown whether the restore had brought them."""
    backup = stored()
    backup.about["status"]["startTimestamp"] = "1970-01-01T00:01:00Z"
    source = {str(n): file("4 bytes, 1961") for n in range(1000)}
    made = {str(n): file(content, written=90, changed=90) for n in range(anew)}
    assert volumes.compared(source, source | made, backup)[0] is verdict
