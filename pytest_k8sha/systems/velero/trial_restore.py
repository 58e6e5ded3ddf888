"""Trial restores with Velero, into scratch namespaces or into a new cluster, compared object by object."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.controls import RESTORE
from pytest_k8sha.core.catalogue.tags import FaultTrial
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.experiments.backups.isolation.namespaces import SUBJECT
from pytest_k8sha.experiments.backups.restore.destination import Destination
from pytest_k8sha.experiments.backups.restore.driver import Restore
from pytest_k8sha.experiments.backups.restore.safeguards import Exemptions
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.thresholds import in_time
from pytest_k8sha.extension import Cause, Inconclusive, Judge, K8shaError, check, nonce
from pytest_k8sha.systems.velero import expected, hooks, restored_claims, volumes
from pytest_k8sha.systems.velero.restore_scope import CLAIMS
from pytest_k8sha.systems.velero.stored_restore import (
    NewClusterRestore,
    ScratchRestore,
    await_backup,
)

if TYPE_CHECKING:
    from pytest_k8sha.core.safety.journal import Journal
    from pytest_k8sha.experiments.backups.plan import Plan
    from pytest_k8sha.extension import ConnectedCluster, Object
    from pytest_k8sha.systems.velero.archive import Stored
    from pytest_k8sha.systems.velero.restore_plan_sections import VeleroPlan

_OPT_OUT = "set `isolated: false` under `velero` in the restore plan"
_ALLOW_HINT = "`allow` under `velero` in the restore plan adds rules to it"


@check(
    "RST-VEL-003",
    "Velero restores its backup into scratch namespaces, object by object, and volumes with their files",
    severity="critical",
    impact="disrupt",
    why="Velero counts every object that it visited as restored; a rejected or skipped one is only logged, and an "
    "empty volume is not reported at all.",
    remedy="Read the log of the restore. Check that admission accepts the object, and that its kind is "
    "installed.",
    controls=RESTORE,
    causes=[
        Cause(
            "velero-restore-fails",
            "loss",
            "The Velero backup of {object} does not restore completely",
            object="cluster",
        )
    ],
    tags=["real-restore"],
    trial=FaultTrial("restore"),
)
def check_restore(
    cluster: ConnectedCluster,
    velero_backup: Stored,
    velero_plan: VeleroPlan,
    restore_plan: Plan,
    judge: Judge,
) -> None:
    """To calculate the expected objects, the check applies the namespace mapping and the resource
    modifiers itself. The restored application really starts, alongside the original and with its
    Secrets.

    - Only kinds that are [known to have no outside effect](backups.md#what-a-test-restore-takes) are
      restored, and the others are named. `allowKinds` in the plan adds kinds. The pod of a Job that
      is left out receives the files of its volumes, but its containers do not run.
    - The pods are [isolated](backups.md#how-the-pods-are-isolated) before they start, and stopped
      before their NetworkPolicy is deleted. If that cannot be shown, nothing is restored, and the
      check is inconclusive. `allow` in the plan adds rules to the policy, and `isolated: false`
      turns the isolation off.
    - Each claim must bind, each workload must have as many ready pods as at the time of the backup,
      and each Service that selects them must get an endpoint. A pod that has no room next to the
      original, or that is scheduled but does not become ready, is inconclusive. This includes the
      workloads of operators. A custom resource that was Ready or Available must be so again.
    - A scratch namespace has the Pod Security labels of the original. The result is inconclusive if
      Velero reports an error, even though every object is back.
    - A claim is restored only if the restore creates a new volume for it. Otherwise it could bind
      to the application's own disk.
    - On clusters that run pods, each volume is compared with its source, file by file. A file that
      has not changed since the backup started must have the same content, mode, owner and
      modification time. The restored application may rewrite fewer than half of these files, and
      must leave none empty. Otherwise the check is inconclusive. Restore hooks must not fail. Under
      isolation, a failed hook is inconclusive, since it may need a blocked connection.

    The result is inconclusive for a volume that was saved as a disk snapshot. Velero's status is
    the only evidence for it, because a test restore creates no volume from it and does not touch
    the cluster's disks.

    Resource modifiers with strategic patches, copies or moves are rejected, because k8sha does not
    calculate their result. Velero keeps the log of a test restore in the bucket until the test
    ends, even with `accessMode: ReadOnly`.
    """
    in_time(judge, restores(judge, cluster, velero_backup, velero_plan), restore_plan.objectives)


def restores(
    judge: Judge,
    cluster: ConnectedCluster,
    stored: Stored,
    plan: VeleroPlan,
    source: ConnectedCluster | None = None,
) -> Interval:
    """Restores into scratch namespaces with the cluster's own Velero, and returns the duration in seconds.

    ``source`` is the cluster that was backed up, if it is a different one.
    """
    origin = source or cluster
    expected.control_namespaces(judge, stored, plan)
    if source:
        await_backup(cluster, stored, plan)

    method = ScratchRestore(stored, plan, origin.capabilities.uid)
    for key in method.disks:
        reason = "its disk was skipped, so the restore of its files was not tested"
        judge.inconclusive(f"{key}: files", reason, about=key)

    # Velero would read a name such as `*` as a pattern, and restore what it matches in place, without safeguards.
    saved = {key.namespace for key in stored.objects if key.namespace}
    mapping = {name: nonce("k8sha-restore") for name in plan.namespaces if name in saved}
    if not mapping:
        raise Inconclusive(
            f"nothing was restored, because backup {stored.name} holds no namespace of the restore plan",
            remedy="list the full name of each namespace under `velero.namespaces`, and include it in the backup",
        )

    rows = [{"namespace": name, "restored as": scratch} for name, scratch in mapping.items()]
    judge.table("namespaces", rows)

    destination = Destination(cluster, mapping, simulate=bool(source))
    exemptions = Exemptions(plan.allow_kinds, plan.isolated, _OPT_OUT, plan.allow, _ALLOW_HINT)
    files = Judge()
    try:
        restore = Restore(method, destination, exemptions).run()
        if CLAIMS not in method.excluded:
            volumes.judge_restored_files(files, origin, cluster, stored, plan, mapping)
    finally:
        try:
            destination.cleanup.close()
        except K8shaError as error:  # its other steps leave their errors to the run's cleanup
            judge.inconclusive(SUBJECT, f"they may have outlived their NetworkPolicy: {error}")

    for name, scratch in mapping.items():
        is_restored = any(key.namespace == scratch for key in restore.expected)
        judge.control(is_restored, f"the restore takes an object of namespace {name}")

    judge.add(files.findings)
    safeguards = restore.safeguards
    pods = [obj for key, obj in safeguards.permitted(method.objects).items() if key.kind == "Pod"]
    doubt = safeguards.isolation.advice if safeguards.isolation else ""
    hooks.judge_restore_hooks(judge, cluster, pods, method.status, doubt)
    elapsed = _report(judge, restore, method.status)

    results = restored_claims.results(files.findings, restore.outcome, mapping)
    restored_claims.record(judge, origin.name, stored, results, elapsed.hi)
    return elapsed


@check(
    "RST-VEL-006",
    "Velero restores its backup into another cluster, object by object",
    severity="critical",
    impact="observe",
    why="When a cluster is lost, so are its definitions, classes and roles; a restore into the same cluster does not "
    "show that they are missing.",
    remedy="Include what the object needs in the backup, or create it in the other cluster before the restore.",
    controls=RESTORE,
    causes=[Cause("velero-restore-fails")],
    tags=["real-restore"],
    trial=FaultTrial("restore"),
)
def check_restore_elsewhere(
    other_cluster: ConnectedCluster,
    cluster: ConnectedCluster,
    velero_backup: Stored,
    velero_plan: VeleroPlan,
    restore_plan: Plan,
    private_folder: Path,
    judge: Judge,
) -> None:
    """With `newCluster`, a Velero server on this machine restores into a new, sealed local cluster. It
    reads a private copy of the backup, so nothing is written to the store. CRDs, classes and roles
    must also be restored. Volumes are simulated, Velero's own objects are skipped, and restore hooks
    are not tested. With `otherCluster`, that cluster's own Velero restores into scratch namespaces,
    which are isolated as in RST-VEL-003.

    In both cases, pods must be admitted and scheduled, and Services must get endpoints. The original
    cluster is only read.

    The server on this machine unpacks the backup in the run's private folder. For the storage
    location of `otherCluster`, `accessMode: ReadOnly` is enough.
    """
    if velero_plan.other_cluster:
        elapsed = restores(judge, other_cluster, velero_backup, velero_plan, source=cluster)
    else:
        folder = private_folder / "velero"
        elapsed = moves(
            judge, other_cluster, velero_backup, velero_plan, folder, cluster.guard.journal
        )
    in_time(judge, elapsed, restore_plan.objectives)


def moves(
    judge: Judge,
    target: ConnectedCluster,
    stored: Stored,
    plan: VeleroPlan,
    folder: Path,
    journal: Journal | None,
) -> Interval:
    """Restores into a new cluster of the run, and returns the duration in seconds."""
    expected.control_namespaces(judge, stored, plan)
    method = NewClusterRestore(stored, plan, folder, journal)
    restore = Restore(method, Destination(target)).run()
    return _report(judge, restore, method.status)


def _report(judge: Judge, restore: Restore, velero_status: Object) -> Interval:
    """Adds the findings of a restore, and returns its duration."""
    judge.control(bool(restore.expected), "the archive holds objects that a restore brings")
    errors, warnings = (velero_status.get(key, 0) for key in ("errors", "warnings"))
    phase = f"Velero reports {velero_status.get('phase')}, {errors} errors, {warnings} warnings"
    restore.report(judge, f"find out why it was not restored; {phase}")
    return restore_duration(velero_status)


def restore_duration(velero_status: Object) -> Interval:
    """Returns the duration of a restore in seconds, from its status timestamps, which have one-second resolution."""
    if not {"startTimestamp", "completionTimestamp"} <= velero_status.keys():
        problem = f"Velero does not report how long its restore took; its phase is {velero_status.get('phase')}"
        raise Inconclusive(problem)
    elapsed = seconds_of(velero_status["completionTimestamp"]) - seconds_of(
        velero_status["startTimestamp"]
    )
    return Interval(elapsed - 1, elapsed + 1).at_least(0.0)
