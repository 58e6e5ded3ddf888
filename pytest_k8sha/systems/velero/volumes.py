"""Checks the volumes of a Velero backup: whether the data of each claim was saved, and whether it is restored.

The object store has ``BACKUP-volumeinfo.json.gz``, a list with an entry for each volume (Velero, ``internal/volume``).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.restore.controls import BACKUP
from pytest_k8sha.core.commands import command
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.kubernetes.containers import volume_mounts
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.storage import claims_of
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.backups import helper_pod
from pytest_k8sha.experiments.backups.volumes import file_digests
from pytest_k8sha.extension import Cause, Impact, K8shaError, NotEvaluated, check, value_at
from pytest_k8sha.systems.velero import expected
from pytest_k8sha.systems.velero.volume_methods import file_backup_limit

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge
    from pytest_k8sha.systems.velero.archive import Stored
    from pytest_k8sha.systems.velero.restore_plan_sections import VeleroPlan


FILES, SNAPSHOT = "PodVolumeBackup", "CSISnapshot"
"""The backup methods for which a restore creates a new volume."""

PLACE = "/k8sha/volume"
"""Where the helper pod mounts a claim."""


@check(
    "RST-VEL-007",
    "Velero's backup holds the data of every volume",
    severity="critical",
    impact="observe",
    why="A claim whose data are not in the backup is still restored: bound, mounted and empty.",
    remedy="Copy the volume to a store outside the cluster, with File System Backup or the data mover.",
    controls=BACKUP,
    causes=[Cause("velero-backup-incomplete")],
    tags=["backup"],
)
def check_volume_data(velero_backup: Stored, velero_plan: VeleroPlan, judge: Judge) -> None:
    """The check finds volumes that would be empty after a restore. It reads the backup's
    `volumeinfo` file, and supports backups of Velero 1.15 or newer. Versions before 1.13 do not
    write that file, and 1.13 and 1.14 may leave out the result, which makes a volume inconclusive.
    So does a copy of zero bytes.
    """
    claims = [key for key in _claims(velero_backup) if key.namespace in velero_plan.namespaces]
    if expected.control_namespaces(judge, velero_backup, velero_plan) and not claims:
        raise NotEvaluated(f"no claim of the backup {velero_backup.name} has a volume")

    mounted = set(_mounted_claims(velero_backup))
    for key in claims:
        if not velero_backup.has_volume_info:
            judge.inconclusive(
                key,
                f"the backup has no {velero_backup.name}-volumeinfo.json.gz, so it is unknown whether the data was "
                "saved; Velero writes this file since 1.13, and this check supports backups of 1.15 or newer",
            )
            continue

        step = _next_step(velero_backup, key, is_mounted=key in mounted)
        remedy = f"{step}; then create a new backup"
        result = _best_result(_entries(velero_backup, key))
        _report(judge, key, *result, remedy, "volume-data-not-saved")


def _next_step(stored: Stored, key: Key, *, is_mounted: bool) -> str:
    """Says what has to change before a backup can save the data of a claim."""
    if any(_methods(stored, key)):
        describe = command("velero backup describe {} --details", stored.name)
        return f"correct the errors that `{describe}` shows"

    volume = _volume_of(stored, key)
    limit = file_backup_limit(volume) if volume else ""
    if limit and value_at(volume, "spec.csi.driver"):
        return f"use CSI snapshots with snapshotMoveData, and not File System Backup, which skips {limit}"
    if limit:
        return f"move the data to a CSI or local volume with a file system, because File System Backup skips {limit}"

    steps = []
    if not stored.spec.get("defaultVolumesToFsBackup"):
        steps.append(
            "set defaultVolumesToFsBackup, or snapshotMoveData for CSI snapshots, in the Schedule"
        )
    if not is_mounted:
        steps.append(
            "for File System Backup, the backup must include a running pod that mounts the claim in spec.containers"
        )
    steps.append(
        "make sure that the node agent runs on each node, and that no resource policy or annotation skips the volume"
    )
    return "; ".join(steps)


def _mounted_claims(stored: Stored) -> Iterator[Key]:
    """Yields the claims that File System Backup can read through a pod of the backup."""
    for key, pod in stored.objects.items():
        if key.qualified != "Pod" or value_at(pod, "status.phase") != "Running":
            continue

        mounted = {mount["name"] for mount in volume_mounts(pod["spec"]["containers"])}
        volumes = [each for each in pod["spec"].get("volumes") or () if each["name"] in mounted]
        for name in claims_of({**pod, "spec": {"volumes": volumes}}):
            yield Key("", "PersistentVolumeClaim", key.namespace, name)


def on_disks(stored: Stored) -> list[Key]:
    """Returns the claims that a restore in the same cluster could bind to the application's own disk. With
    ``restorePVs: false``, a volume that Velero's plugin snapshotted is restored unchanged, with the original disk. So
    is every skipped volume with the Retain policy."""
    return [key for key in _claims(stored) if not _gets_new_volume(stored, key)]


def judge_restored_files(
    judge: Judge,
    source: ConnectedCluster,
    cluster: ConnectedCluster,
    stored: Stored,
    plan: VeleroPlan,
    mapping: Mapping[str, str],
) -> None:
    """Checks that each claim restored into a scratch namespace (see ``mapping``) has the same files as in
    ``source``."""
    for key in _claims(stored):
        if key.namespace not in mapping:
            continue

        restored = replace(key, namespace=mapping[key.namespace])
        subject = Subject(f"{restored}: files", restored)
        if "nodes:real" not in cluster.capabilities.known:
            judge.skipped(subject, "the nodes are simulated, and have no files")
        elif SNAPSHOT in _methods(stored, key):
            judge.inconclusive(
                subject, "a trial restore creates no volumes from snapshots, so this was not tested"
            )
        elif source.ceiling < Impact.DISRUPT:
            # A different cluster, so only its objects must be restored.
            judge.skipped(
                subject,
                f"cluster {source.name} has the impact ceiling {source.ceiling}: files are not read",
            )
        else:
            try:
                verdict, reason = compared(
                    _tree(source, key, plan), _tree(cluster, restored, plan), stored
                )
            except K8shaError as error:
                verdict, reason = Verdict.INCONCLUSIVE, str(error)

            remedy = "look for the volume in the log of the restore"
            _report(judge, subject, verdict, reason, remedy, "restored-files-differ")


def compared(
    source: file_digests.Tree, restored: file_digests.Tree, stored: Stored
) -> tuple[Verdict, str]:
    """Compares the restored files with the source files that have not changed since the backup began.

    The restored application has started, and may have rewritten or removed files, or filled an empty volume. A restored
    file keeps the time of its source. The claim passes if more than half of the files are unchanged, and every other
    file exists and is not empty unless it was before. An application rewrites a few files at startup, but all of them
    if the restore brought none.
    """
    began = stored.moment("startTimestamp") - 1  # both timestamps have one-second resolution
    unchanged = {
        name: entry for name, entry in source.items() if entry.is_file and entry.changed < began
    }
    if not unchanged:
        return Verdict.INCONCLUSIVE, "its source has no file that predates the backup"

    total = len(unchanged)
    found = [name for name in unchanged if name in restored]
    intact = [name for name in found if restored[name].written == unchanged[name].written]
    originals = {name: unchanged[name] for name in intact}
    copies = {name: restored[name] for name in intact}
    corrupted = file_digests.differences(originals, copies)
    if corrupted:
        return Verdict.FAILED, f"{corrupted[0]} ({len(corrupted)} of {total} files)"

    losses = [f"{name} is missing" for name in sorted(unchanged.keys() - found)]
    if not found:
        return Verdict.FAILED, f"it came back empty: {losses[0]}, and so is every other file"

    for name in found:
        if restored[name].is_empty and not unchanged[name].is_empty:
            losses.append(f"{name} is empty")

    if losses:
        reason = losses[0]
    elif 2 * len(intact) <= total:
        reason = f"{total - len(intact)} of {total} files were rewritten"
    else:
        summary = f"{len(intact)} of {total} files are unchanged, the others were rewritten"
        return Verdict.PASSED, summary

    doubt = "the application may have done that, since it has started there"
    return Verdict.INCONCLUSIVE, f"{reason}; {doubt}"


def _tree(cluster: ConnectedCluster, key: Key, plan: VeleroPlan) -> file_digests.Tree:
    """Returns the digests of a claim's files, which a helper pod reads."""
    with helper_pod.reading(cluster, key.namespace, {PLACE: key.name}, plan.image) as pod:
        return file_digests.read(pod, PLACE, plan.takes)


def _gets_new_volume(stored: Stored, key: Key) -> bool:
    """Whether a restore creates a new volume for a claim. It does for copied data, and for unsaved data whose volume is
    deleted with its claim."""
    volume = _volume_of(stored, key)
    deleted_with_claim = (volume.get("spec") or {}).get("persistentVolumeReclaimPolicy") == "Delete"
    with_new_volume = {FILES, SNAPSHOT}
    if deleted_with_claim:
        with_new_volume.add("")

    methods = _methods(stored, key)
    return bool(methods) and methods <= with_new_volume


def _volume_of(stored: Stored, key: Key) -> dict[str, Any]:
    """Returns the PersistentVolume of a claim. Empty if the backup lacks it."""
    name = stored.objects[key]["spec"]["volumeName"]
    return stored.objects.get(Key("", "PersistentVolume", "", name)) or {}


def _claims(stored: Stored) -> list[Key]:
    """Returns the claims that have a volume."""
    return [
        key
        for key, claim in sorted(stored.objects.items())
        if key.qualified == "PersistentVolumeClaim" and claim["spec"].get("volumeName")
    ]


def _methods(stored: Stored, key: Key) -> set[str]:
    """Returns the methods by which a claim's data was backed up. An entry without a method gives ""."""
    return {str(entry.get("backupMethod") or "") for entry in _entries(stored, key)}


def _entries(stored: Stored, key: Key) -> list[dict[str, Any]]:
    """Returns the entries of the volumeinfo file for a claim."""
    return [
        e
        for e in stored.volumes
        if (e.get("pvcNamespace"), e.get("pvcName")) == (key.namespace, key.name)
    ]


def _best_result(entries: Iterable[Mapping[str, Any]]) -> tuple[Verdict, str]:
    """Returns the best result for one claim. Each backup method has its own entry."""
    verdict = Verdict.FAILED
    outcome = "nothing saved its data: it would come back empty"
    for entry in entries:
        entry_verdict, outcome = _result_of(entry)
        if entry_verdict is Verdict.PASSED:
            return entry_verdict, outcome
        if entry_verdict is Verdict.INCONCLUSIVE:
            verdict = entry_verdict
    return verdict, outcome


def _result_of(entry: Mapping[str, Any]) -> tuple[Verdict, str]:
    """Returns whether one entry of the volumeinfo file shows that the data was saved."""
    method = str(entry.get("backupMethod") or "")
    if entry.get("skipped") or not method:
        reason = entry.get("skippedReason") or "no reason given"
        return Verdict.FAILED, f"its data were left out, and it would come back empty ({reason})"

    files = entry.get("pvbInfo") or {}
    snapshot = entry.get("csiSnapshotInfo") or {}
    moved = entry.get("snapshotDataMovementInfo") or {}
    has_state = {"Phase", "ReadyToUse"} & {*files, *snapshot, *moved}
    if not entry.get("result") and not has_state:
        return Verdict.INCONCLUSIVE, f"{method}; Velero 1.14 and older do not report its result"

    if moved:
        succeeded = moved.get("Phase") == "Completed"
    elif entry.get("result"):
        succeeded = entry["result"] == "succeeded"
    else:
        # Velero reports a snapshot's readiness early, and the result only at the end.
        succeeded = snapshot.get("ReadyToUse") is True
    if not succeeded:
        return Verdict.FAILED, f"{method} did not succeed"

    copied = files.get("size") or moved.get("size")
    if (method == FILES or moved) and not copied:
        doubt = "no byte was saved: either the volume is empty, or it was not read"
        return Verdict.INCONCLUSIVE, doubt

    size = copied or snapshot.get("size")
    summary = f"{method}, {size} bytes" if size else method
    return Verdict.PASSED, summary


def _report(
    judge: Judge, subject: Key | Subject, verdict: Verdict, reason: str, remedy: str, code: str
) -> None:
    if verdict is Verdict.INCONCLUSIVE:
        judge.inconclusive(subject, reason)
    else:
        judge.that(verdict is Verdict.PASSED, subject, seen=reason, remedy=remedy, code=code)
