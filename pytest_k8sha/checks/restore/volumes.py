"""Checks that a claim that was restored from a backup holds the files of its source."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.controls import RESTORE
from pytest_k8sha.checks.restore.coverage.creation import taken_at
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import Inconclusive, K8shaError
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.kubernetes.timestamps import seconds_of, seconds_or_zero
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.reason_code import MissingPrerequisite, ReasonCode
from pytest_k8sha.experiments.backups import helper_pod, real_restores
from pytest_k8sha.experiments.backups.volumes import file_digests

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.backups.plan import Plan, VolumePlan

WRITEBACK_DELAY = 60.0
"""Seconds after which written data is on the disk, and so in a snapshot, even without an fsync."""

SOURCE = "/k8sha/source"
RESTORED = "/k8sha/restored"
MAX_SHOWN = 5


@check(
    "RST-VOL-002",
    "A restored claim holds the files of its source, each with its mode and owner",
    severity="critical",
    impact="disrupt",
    why="A volume can come back empty while the backup's status says Completed.",
    remedy="Check whether the backup holds the volume's data, or only its object.",
    controls=RESTORE,
    requires=["nodes:real"],
    causes=[
        Cause(
            "volume-not-restorable",
            "loss",
            "{object} did not get the same files back from a restore",
        )
    ],
    tags=["real-restore"],
)
def check_restored_claims(cluster: ConnectedCluster, restore_plan: Plan, judge: Judge) -> None:
    """The check compares the content, mode, owner and link target of each file, except `lost+found`. A
    helper pod calculates the hashes, using the application's image and permissions. The image needs
    `sh`, `find`, `stat` and `sha256sum`. Set `image:` to use another one. Files that the
    application has changed since the backup, or changes during the check, are skipped. The backup
    time comes from the restored claim's VolumeSnapshot, or from `taken: 2026-12-17T02:00:00Z`.
    Without either, every file is compared.
    """
    restored(judge, cluster, restore_plan.volumes)


def restored(judge: Judge, cluster: ConnectedCluster, plans: Sequence[VolumePlan]) -> None:
    """Checks that each restored claim has the files of its source. Raises `NotEvaluated` if the plan names none."""
    restored_plans = [plan for plan in plans if plan.restored]
    if not restored_plans:
        remedy = "restore a claim into the namespace of its source, and name both in `volumes` of the restore plan"
        raise MissingPrerequisite(
            ReasonCode.NEEDS_RESTORE_PLAN,
            "the restore plan names no claim that was restored from a backup",
            remedy=remedy,
        )

    for plan in restored_plans:
        claim = ObjectRef("PersistentVolumeClaim", plan.restored, plan.namespace)
        subject = Subject(f"claim {plan.namespace}/{plan.restored}", claim)
        try:
            copy = cluster.resource("v1", claim.kind).get(plan.restored, plan.namespace)
            backup_time = _backup_time(cluster, plan, copy)
            before, restored_tree, after = _read_claims(cluster, plan)
        except K8shaError as error:
            judge.inconclusive(subject, str(error))
            continue
        compare(judge, subject, plan, before, restored_tree, after, backup_time)

        comparison = judge.findings[-1]
        restore = real_restores.RealRestore(
            cluster.name,
            ObjectRef(claim.kind, plan.claim, plan.namespace),
            comparison.verdict,
            f"the restored claim {plan.restored}",
            reason="" if comparison.is_passed else comparison.seen,
            recovered_to=backup_time,
            # The user restored it, perhaps long before this comparison.
            time=seconds_or_zero(copy["metadata"].get("creationTimestamp")),
        )
        real_restores.record(judge, [restore])


def _backup_time(cluster: ConnectedCluster, plan: VolumePlan, claim: Object) -> float | None:
    """Returns when the backup of a restored claim was taken, in seconds since the epoch, or None if that is unknown.
    Raises `Inconclusive` if the claim was not restored from a backup."""
    source = claim["spec"].get("dataSource") or {}
    if (source.get("kind"), source.get("name")) == ("PersistentVolumeClaim", plan.claim):
        problem = f"it is a clone of {plan.claim} itself, so it proves nothing about the backups"
        raise Inconclusive(problem, remedy="restore a backup into a claim, and name that one")
    if plan.taken:
        return plan.taken.timestamp()

    if source.get("kind") != "VolumeSnapshot":
        return None

    snapshots = cluster.resource("snapshot.storage.k8s.io/v1", "VolumeSnapshot")
    snapshot = snapshots.find(source["name"], plan.namespace)
    return seconds_of(taken_at(snapshot)) if snapshot else None


def compare(
    judge: Judge,
    subject: str,
    plan: VolumePlan,
    before: file_digests.Tree,
    restored_tree: file_digests.Tree,
    after: file_digests.Tree,
    backup_time: float | None = None,
) -> None:
    """Compares the restored files with those of the source, read before and after. If the source has been used since
    the backup, ``backup_time`` is the time of the backup in epoch seconds."""
    if not any(entry.content for entry in before.values()):
        judge.inconclusive(
            subject, f"its source {plan.claim} has no files, so nothing could be lost"
        )
        return

    # Ignore files that the application changes meanwhile, even if it changes them back.
    unchanged = {
        name: e
        for name, e in before.items()
        if e == after.get(name) and e.changed == after[name].changed
    }
    if not any(entry.content for entry in unchanged.values()):
        judge.inconclusive(
            subject, f"each file of its source {plan.claim} changed during the check"
        )
        return

    if backup_time is None:
        changing = (before.keys() | after.keys()) - unchanged.keys()
        comparable = {name: entry for name, entry in restored_tree.items() if name not in changing}
    else:
        unchanged = {
            name: entry
            for name, entry in unchanged.items()
            if entry.changed < backup_time - WRITEBACK_DELAY
        }
        if not any(entry.content for entry in unchanged.values()):
            judge.inconclusive(
                subject,
                f"each file of its source {plan.claim} was changed since the backup was taken",
            )
            return
        # Extra files may have been deleted from the source since the backup.
        comparable = {name: restored_tree[name] for name in unchanged if name in restored_tree}

    differences = file_digests.differences(unchanged, comparable)
    rest = f"; and {len(differences) - MAX_SHOWN} more" if len(differences) > MAX_SHOWN else ""
    observation = "; ".join(differences[:MAX_SHOWN]) + rest
    if not differences:
        observation = (
            f"{len(unchanged)} files and folders, digest {file_digests.digest(unchanged)[:16]}"
        )

    rule = f"it holds what {plan.claim} holds, with the same modes and owners"
    judge.that(not differences, subject, seen=observation, rule=rule, code="files-differ")


def _read_claims(cluster: ConnectedCluster, plan: VolumePlan) -> tuple[file_digests.Tree, ...]:
    """Reads the source, the restored claim, and the source again."""
    claims = {SOURCE: plan.claim, RESTORED: plan.restored}
    with helper_pod.reading(cluster, plan.namespace, claims, plan.image) as reader:
        return tuple(
            file_digests.read(reader, folder, plan.takes) for folder in (SOURCE, RESTORED, SOURCE)
        )
