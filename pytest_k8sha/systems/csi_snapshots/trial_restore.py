"""Takes a snapshot of a claim, restores it into a new claim beside its source, and compares the files."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore import volumes
from pytest_k8sha.checks.restore.controls import RESTORE
from pytest_k8sha.checks.restore.volumes import RESTORED, SOURCE
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.tags import FaultTrial
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.reason_code import MissingPrerequisite, ReasonCode
from pytest_k8sha.experiments.backups import helper_pod
from pytest_k8sha.experiments.backups.helper_pod import claim_like, temporary_object
from pytest_k8sha.experiments.backups.volumes import file_digests
from pytest_k8sha.extension import (
    Cause,
    Inconclusive,
    K8shaError,
    ObjectRef,
    check,
    eventually,
    nonce,
    redact_text,
    value_at,
)
from pytest_k8sha.systems.csi_snapshots.snapshots import API

if TYPE_CHECKING:
    from pytest_k8sha.experiments.backups.plan import Plan, VolumePlan
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object


CLAIM = "PersistentVolumeClaim"

ERROR_GRACE_PERIOD = 60.0
"""Seconds after which an error on a new snapshot counts as permanent. The controller retries, and many errors are
transient."""


@check(
    "RST-VOL-003",
    "A new claim from a snapshot of each planned claim holds the same files",
    severity="critical",
    impact="disrupt",
    why="readyToUse only means that the driver created the snapshot, not that it contains the files.",
    remedy="Restore the snapshot by hand into a new claim, and read the driver's log.",
    controls=RESTORE,
    requires=["nodes:real", "kind:volumesnapshots.snapshot.storage.k8s.io"],
    causes=[
        Cause(
            "snapshot-not-restorable",
            "loss",
            "{object} did not get the same files back from a snapshot",
        )
    ],
    tags=["real-restore"],
    trial=FaultTrial("restore", "claims", suggested=True),
)
def check_snapshots_restore(cluster: ConnectedCluster, restore_plan: Plan, judge: Judge) -> None:
    """The check takes a snapshot of each claim in the restore plan, restores it into a new claim in
    the same namespace, and compares the files as RST-VOL-002 does. It then deletes both, including
    the underlying disk and snapshot, even if their classes would retain them.
    """
    if not restore_plan.volumes:
        raise MissingPrerequisite(
            ReasonCode.NEEDS_RESTORE_PLAN,
            "the restore plan names no claim",
            remedy="name it in `volumes` of the restore plan",
        )

    for plan in restore_plan.volumes:
        subject = Subject(
            f"claim {plan.namespace}/{plan.claim}", ObjectRef(CLAIM, plan.claim, plan.namespace)
        )
        try:
            volumes.compare(judge, subject, plan, *attempt(cluster, plan))
        except K8shaError as error:
            judge.inconclusive(subject, str(error))


def attempt(
    cluster: ConnectedCluster, plan: VolumePlan
) -> tuple[file_digests.Tree, file_digests.Tree, file_digests.Tree]:
    """Returns the files of the source, of the restored claim, and of the source again. Raises `Inconclusive` if no
    snapshot could be taken, `WaitTimeout` if it or the pods take too long, and `ApiError`."""
    namespace = plan.namespace
    claims = cluster.resource("v1", CLAIM)
    snapshots = cluster.resource(API, "VolumeSnapshot")
    with helper_pod.reading(cluster, namespace, {SOURCE: plan.claim}, plan.image) as reader:
        before = file_digests.read(reader, SOURCE, plan.takes)
        reader.run("sync", timeout=plan.takes)  # a snapshot contains only flushed data

    with temporary_object(snapshots, _snapshot(cluster, plan), namespace) as name:
        grace_period = clock.Deadline(ERROR_GRACE_PERIOD)
        goal = f"the snapshot {namespace}/{name} is ready to use"
        eventually(
            lambda: _usable(snapshots.get(name, namespace), grace_period),
            what=goal,
            timeout=plan.takes,
        )
        source = {"apiGroup": API.partition("/")[0], "kind": "VolumeSnapshot", "name": name}
        size = str((snapshots.get(name, namespace).get("status") or {}).get("restoreSize") or "")
        claim_body = claim_like(
            claims.get(plan.claim, namespace), "k8sha-restored", source, size=size
        )
        with temporary_object(claims, claim_body, namespace) as restored:
            mounted = {SOURCE: plan.claim, RESTORED: restored}
            with helper_pod.reading(cluster, namespace, mounted, plan.image) as reader:
                restored_files = file_digests.read(reader, RESTORED, plan.takes)
                return before, restored_files, file_digests.read(reader, SOURCE, plan.takes)


def _snapshot(cluster: ConnectedCluster, plan: VolumePlan) -> Object:
    """Returns a snapshot manifest with the class of the claim's newest snapshot, or the default class if there is
    none."""
    spec: Object = {"source": {"persistentVolumeClaimName": plan.claim}}
    existing = cluster.resource(API, "VolumeSnapshot").list(plan.namespace)
    claim_snapshots = [
        s for s in existing if value_at(s, "spec.source.persistentVolumeClaimName") == plan.claim
    ]
    newest = max(
        claim_snapshots,
        key=lambda snapshot: str(snapshot["metadata"]["creationTimestamp"]),
        default=None,
    )
    if newest and newest["spec"].get("volumeSnapshotClassName"):
        spec["volumeSnapshotClassName"] = newest["spec"]["volumeSnapshotClassName"]

    return {"metadata": {"name": nonce("k8sha-snapshot")}, "spec": spec}


def _usable(snapshot: Object, grace_period: clock.Deadline) -> bool:
    """Whether the snapshot is ready to use. Raises `Inconclusive` if it still has an error after the grace period."""
    status = snapshot.get("status") or {}
    message = (status.get("error") or {}).get("message")
    if message and not status.get("readyToUse") and grace_period.passed:
        raise Inconclusive(
            f"snapshot {snapshot['metadata']['name']} cannot be used: {redact_text(message)}"
        )
    return bool(status.get("readyToUse"))
