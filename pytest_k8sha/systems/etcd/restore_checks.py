"""Checks etcd snapshots and the result of a restore drill."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.controls import BACKUP, CLUSTER_RESTORE
from pytest_k8sha.core import clock
from pytest_k8sha.core.reason_code import MissingPrerequisite, ReasonCode
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.experiments.backups import reliability
from pytest_k8sha.experiments.probes.cluster_health import control_plane
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.thresholds import check_age, within
from pytest_k8sha.experiments.writes.data_loss import loss
from pytest_k8sha.extension import (
    ApiError,
    Cause,
    Inconclusive,
    K8shaError,
    WaitTimeout,
    check,
)
from pytest_k8sha.systems.etcd import snapshot_time

if TYPE_CHECKING:
    from pytest_k8sha.experiments.backups.plan import Plan
    from pytest_k8sha.extension import ConnectedCluster, Judge
    from pytest_k8sha.systems.etcd.restore_result import Drill, ExaminedSnapshot

OWN = "RPO with a snapshot that the drill made"
"""The subject and measurement name for a loss with the drill's own snapshot. Unlike `reliability.RPO`, it proves
nothing about the user's backups."""

ANEW = (
    "take a new snapshot with `etcdctl snapshot save`, and copy the whole file; "
    "a copy of the data folder is not a snapshot"
)
"""The remedy for a damaged snapshot."""


@check(
    "RST-ETC-001",
    "An etcd snapshot is intact and restores",
    severity="critical",
    impact="observe",
    why="`snapshot status` finds nothing wrong with a snapshot that a restore refuses; without a trial restore, this "
    "is only noticed during a disaster.",
    remedy=f"T{ANEW[1:]}.",
    controls=BACKUP,
    causes=[
        Cause(
            "etcd-snapshot-unusable",
            "loss",
            "The etcd snapshot of {object} is damaged, too old or from another cluster",
            object="cluster",
        )
    ],
    tags=["real-restore"],
)
def check_snapshot_integrity(etcd_snapshot: ExaminedSnapshot, judge: Judge) -> None:
    """The check verifies the SHA-256 trailer, and restores the snapshot into a separate etcd member
    that listens on sockets in a private folder. `snapshot status` is not enough: it detects neither
    a changed byte in unused space nor a missing trailer.
    """
    snapshot = etcd_snapshot
    judge = about(judge, None)
    name = f"snapshot {snapshot.path.name}"
    checksum_problem = snapshot.integrity.problem
    summary = checksum_problem or f"{snapshot.integrity.size} bytes, matching their SHA-256"
    judge.that(not checksum_problem, name, seen=summary, remedy=ANEW, code="snapshot-corrupt")
    subject = f"trial restore of {snapshot.path.name}"
    if snapshot.untried:
        judge.inconclusive(subject, snapshot.untried)
    else:
        summary = (
            snapshot.refused or f"{len(snapshot.content)} keys up to revision {snapshot.revision}"
        )
        judge.that(
            not snapshot.refused,
            subject,
            seen=summary,
            remedy=ANEW,
            name=name,
            code="snapshot-not-restorable",
        )

    if snapshot.good:
        judge.control(len(snapshot.content) > 0, "the restored store holds the keys of a cluster")


@check(
    "RST-ETC-002",
    "An etcd snapshot is from this cluster, and its content is recent",
    severity="high",
    impact="observe",
    why="The date of a file says when it was copied. An old snapshot brings back deleted secrets and lost volumes.",
    remedy="Take snapshots on a schedule shorter than the objective, and check the snapshots that arrive.",
    controls=BACKUP,
    causes=[Cause("etcd-snapshot-unusable")],
)
def check_snapshot_age(
    cluster: ConnectedCluster, etcd_snapshot: ExaminedSnapshot, restore_plan: Plan, judge: Judge
) -> None:
    """The snapshot's age is taken from the control-plane Leases inside it, not from the file's
    timestamp. The check is evaluated only if the restore plan names a snapshot (`etcd.snapshot`).

    If every kind is encrypted at rest, the origin and age of a snapshot are unknown. Set
    `etcd.foreign: true` if the origin does not matter.

    Without `foreign`, a snapshot from another cluster is rejected.
    """
    snapshot = etcd_snapshot
    plan = restore_plan.etcd
    judge = about(judge, None)
    if plan.snapshot is None:  # a snapshot that the check takes itself would always pass
        raise MissingPrerequisite(
            ReasonCode.NEEDS_RESTORE_PLAN,
            "no restore plan names a snapshot of etcd",
            remedy="etcd: {snapshot: FILE}",
        )

    if not snapshot.good:
        raise Inconclusive(
            f"the snapshot was not restored, so its content is unknown: {snapshot.trouble}"
        )

    name = f"snapshot {snapshot.path.name}"
    if plan.foreign:
        judge.skipped(f"{name}: origin", "the plan says that it may be from another cluster")
    else:
        ours = snapshot_time.uid_of(snapshot.content, cluster.capabilities.uid)
        origin = (
            "it holds the kube-system namespace of this cluster"
            if ours
            else "it is from another cluster"
        )
        remedy = "name a snapshot of this cluster in the restore plan"
        judge.that(
            ours, f"{name}: origin", seen=origin, remedy=remedy, name=name, code="other-cluster"
        )

    content_time = snapshot_time.moment(snapshot.content)
    now = control_plane.clock(cluster)
    remedy = "take snapshots more often, and check that they are stored"
    check_age(judge, f"{name}: age", content_time, now, plan.max_age, remedy, name=name)


@check(
    "RST-ETC-003",
    "After a restore, every etcd member holds every key as it was",
    severity="critical",
    impact="disrupt",
    why="A member that was restored alone serves different data from the others, and each read depends on the member "
    "that answers.",
    remedy="Restore every member from the same snapshot, as one new cluster.",
    controls=CLUSTER_RESTORE,
    requires=["storage:etcd"],
    causes=[
        Cause(
            "etcd-restore-fails",
            "loss",
            "A restore of etcd left {object} inconsistent",
            object="cluster",
        )
    ],
    tags=["real-restore"],
)
def check_restored_keys(etcd_drill: Drill, judge: Judge) -> None:
    """The checks RST-ETC-003 to RST-ETC-008 share one test restore, on a cluster that k8sha created:

    1. It writes data, takes a snapshot, writes more data, and sends SIGKILL to every etcd member.
    2. It restores the snapshot with `--bump-revision 1000000000 --mark-compacted`, and restarts the
       API servers and controllers.
    3. Before any API server writes, it reads every key from every member (value, create and mod
       revision, version, lease). It compares the keys with the snapshot, and the snapshot with its
       source.

    The data directories are swapped by renames that are recorded in the journal. If the run is
    killed during the swap, `k8sha recover` restores the old data. A cluster that k8sha did not
    create is never restored.

    A restore without a restart of the API servers is not tested.
    """
    drill = etcd_drill
    judge = about(judge, None)
    if drill.source is not None:
        summary = str(
            drill.source or f"every key matches the source at revision {drill.taken.revision}"
        )
        code = "snapshot-differs-from-source"
        judge.that(
            not drill.source, "the snapshot", seen=summary, remedy=ANEW, name="snapshot", code=code
        )

    for member in drill.members:
        good = not member.difference and member.digest == drill.digest
        summary = (
            f"{len(drill.taken.content)} keys, SHA-256 {member.digest[:16]}"
            if good
            else str(member.difference)
        )
        remedy = "restore every member from the same snapshot, as one cluster"
        judge.that(
            good, member.name, seen=summary, remedy=remedy, code="member-differs-from-snapshot"
        )


@check(
    "RST-ETC-004",
    "After a restore of etcd, watches from before the disaster end with an error",
    severity="critical",
    impact="disrupt",
    why="When revisions are used twice, every informer stays at the old state, without an event and without an error.",
    remedy="Restore with `--bump-revision 1000000000 --mark-compacted`.",
    controls=CLUSTER_RESTORE,
    requires=["storage:etcd"],
    causes=[Cause("etcd-restore-fails")],
)
def check_watches_end(etcd_drill: Drill, judge: Judge) -> None:
    """The revision must be higher than before the failure, and an earlier watch must get a compaction
    error.
    """
    drill = etcd_drill
    judge = about(judge, None)
    remedy = "restore with `--bump-revision 1000000000 --mark-compacted`"
    for member in drill.members:
        name = member.name
        watch = member.watch
        is_bumped = member.revision > drill.revision
        summary = f"{member.revision} after the restore, {drill.revision} before the disaster"
        judge.that(
            is_bumped,
            f"{name}: revision",
            seen=summary,
            remedy=remedy,
            name=name,
            code="revision-not-bumped",
        )

        if watch.compacted:
            summary = f"it was ended by the compaction at {watch.compacted}"
        elif watch.events:
            summary = f"{watch.events} events as if nothing had happened"
        else:
            summary = (
                "no event and no error: an informer would stay at the old state and never know"
            )
        subject = f"{name}: a watch from revision {drill.revision + 1}"
        judge.that(
            watch.compacted > 0,
            subject,
            seen=summary,
            remedy=remedy,
            name=name,
            code="revision-not-compacted",
        )


@check(
    "RST-ETC-005",
    "After a restore of etcd, every API server returns the same lists, from etcd and from its watch cache",
    severity="high",
    impact="disrupt",
    why="An API server that was not restarted serves stale data from its cache, and controllers act on it.",
    remedy="Restart every API server after the restore.",
    controls=CLUSTER_RESTORE,
    requires=["storage:etcd"],
    causes=[Cause("etcd-restore-fails")],
)
def check_list_consistency(etcd_drill: Drill, judge: Judge) -> None:
    drill = etcd_drill
    judge = about(judge, None)
    if not drill.servers:
        raise Inconclusive(drill.trouble or "no API server could be queried")
    if judge.control(drill.listed > 0, "the lists hold objects"):
        for line in drill.disagreements:
            remedy = "restore every member, and restart every API server"
            judge.failed(
                "lists",
                seen=line,
                remedy=remedy,
                name="kube-apiserver",
                code="api-servers-disagree",
            )

        for line in drill.silent:
            judge.inconclusive("lists", line)

        if not (drill.disagreements or drill.silent):
            summary = f"{drill.listed} objects, the same from etcd and the watch cache on {drill.servers} API servers"
            judge.passed("lists", summary)


@check(
    "RST-ETC-006",
    "After a restore of etcd, workloads run and new ones start",
    severity="high",
    impact="disrupt",
    why="An API server that answers is not a working cluster: the controllers and the scheduler must recover as well.",
    remedy="Restart the controller managers and the schedulers after the restore.",
    controls=CLUSTER_RESTORE,
    requires=["storage:etcd"],
    causes=[Cause("etcd-restore-fails")],
)
def check_workloads_recover(etcd_drill: Drill, judge: Judge) -> None:
    """Each workload in the snapshot must have as many ready pods as before, and new pods must start.
    Claims must be bound to their volumes, and Services must have endpoints.

    With a snapshot of another cluster (`foreign: true`), the local cluster is sealed first, and
    simulated nodes replace the original ones. The result is inconclusive if a pod fits on none of
    them.

    There, the original service account tokens are invalid, and the volume controllers are disabled.
    """
    drill = etcd_drill
    judge = about(judge, None)
    remedy = "restart the controller managers and schedulers after the restore; read their logs"

    def report_missing_pods(subject: str, observation: str, name: str) -> None:
        if drill.obstacle:
            judge.inconclusive(subject, f"{observation}; {drill.obstacle}")
        else:
            judge.failed(
                subject, seen=observation, remedy=remedy, name=name, code="workload-not-running"
            )

    for line in drill.missing:
        report_missing_pods("workload from before the disaster", line, "restored workloads")

    if not drill.workloads:
        judge.inconclusive(
            "workloads from before the disaster", drill.trouble or "the snapshot holds none of them"
        )
    elif not drill.missing:
        judge.passed(
            "workloads from before the disaster",
            f"{drill.workloads}, each with as many ready pods as before",
        )

    judge.add(drill.outcome)

    if drill.younger and not drill.foreign:
        lost = f"{len(drill.younger)}, such as {drill.younger[0]}: they are part of the data loss (RPO)"
        judge.skipped("workloads that were made since the snapshot", lost)

    if drill.foreign:
        nodes = (
            f", and its nodes {', '.join(drill.foreign_nodes)} were deleted"
            if drill.foreign_nodes
            else ""
        )
        judge.skipped(
            "what belongs to the other cluster",
            f"tokens of its service accounts are not valid here{nodes}",
        )

    if drill.canary:
        judge.passed("new workload", f"its pod was placed on {drill.canary}")
    elif drill.apart:
        judge.inconclusive(
            "new workload", "it was not tried, since the members of etcd hold different data"
        )
    elif _pod_timed_out(drill.unplaced):
        report_missing_pods("new workload", str(drill.unplaced), "new workload")
    else:
        judge.inconclusive("new workload", str(drill.unplaced or "it was not tried"))


def _pod_timed_out(error: K8shaError | None) -> bool:
    """Whether the wait for a pod timed out while the API still responded. An API error proves nothing about pods."""
    last = error and error.__cause__
    return isinstance(error, WaitTimeout) and (
        last is None or (isinstance(last, ApiError) and last.status == 404)
    )


@check(
    "RST-ETC-007",
    "A restore of etcd loses no more than the objective allows, and alters nothing",
    severity="critical",
    impact="disrupt",
    why="Writes after the snapshot are lost, and only a measurement shows how many.",
    remedy="Take snapshots more often.",
    controls=CLUSTER_RESTORE,
    requires=["storage:etcd"],
    causes=[
        Cause(
            "etcd-restore-misses-objective",
            "loss",
            "A restore of etcd in {object} missed its RTO or RPO",
            object="cluster",
        )
    ],
    tags=["real-restore"],
)
def check_data_loss(etcd_drill: Drill, restore_plan: Plan, judge: Judge) -> None:
    """A ledger shows whether the restored data is unchanged. The RPO is the age of the snapshot in the
    restore plan. If the plan has none, the check takes its own, which is seconds old. The RPO is
    then not evaluated, and the data loss is recorded as "RPO with a snapshot that the drill made".
    If the plan sets an RPO, the check passes only with a snapshot of your own.
    """
    drill = etcd_drill
    objectives = restore_plan.objectives
    judge = about(judge, None)
    if isinstance(drill.loss, K8shaError):
        raise drill.loss

    loss.unaltered(judge, drill.loss)
    remedy = "take snapshots more often"
    if drill.source is None:
        # The plan's snapshot predates the drill and has none of its writes, so its age is the RPO.
        # The drill uses the monotonic clock, and the snapshot's time is in seconds since the epoch.
        inject = drill.inject + Interval.exactly(clock.epoch() - clock.now())
        check_age(
            judge,
            reliability.RPO,
            snapshot_time.moment(drill.taken.content),
            inject,
            objectives.rpo,
            remedy,
        )
    else:
        # The drill's snapshot is seconds old regardless of the schedule, so this measures only the restore.
        within(judge, OWN, drill.loss.rpo(drill.inject), objectives.rpo, remedy, name="RPO")
        if objectives.promised is not None:
            judge.require(reliability.RPO)
        judge.skipped(
            reliability.RPO,
            "it depends on your own snapshots: name one in the restore plan (etcd.snapshot)",
        )


@check(
    "RST-ETC-008",
    "A restore of etcd meets the recovery time objective",
    severity="high",
    impact="disrupt",
    why="A recovery time that was never measured is only a guess.",
    remedy="Rehearse the restore until it meets the objective, or change the objective.",
    controls=CLUSTER_RESTORE,
    requires=["storage:etcd"],
    causes=[Cause("etcd-restore-misses-objective")],
)
def check_recovery_time(etcd_drill: Drill, restore_plan: Plan, judge: Judge) -> None:
    """A probe measures the RTO, from the loss of all members until the API serves again. With a
    snapshot of another cluster (`foreign: true`), the RTO ends when the API serves the objects of
    the original cluster. The check is inconclusive if no request of the probe failed.
    """
    if etcd_drill.rto is None:
        raise Inconclusive(
            "no request of the probe failed during the restore, so there was no outage to measure"
        )
    within(
        about(judge, None),
        "RTO",
        etcd_drill.rto,
        restore_plan.objectives.rto,
        "rehearse the restore, and have its commands ready",
    )
    if etcd_drill.rta is not None:
        etcd_drill.rta.measure(judge)
