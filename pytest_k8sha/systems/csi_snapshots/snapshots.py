"""Checks the number, age and class of the VolumeSnapshots of each claim. Read-only."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.checks.restore.controls import BACKUP
from pytest_k8sha.checks.restore.coverage.creation import created_at, is_newer, taken_at
from pytest_k8sha.core.durations import HOUR, format_hours
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.experiments.backups.plan import Plan, VolumePlan, aged
from pytest_k8sha.experiments.probes.cluster_health.control_plane import server_time
from pytest_k8sha.extension import (
    Cause,
    NotEvaluated,
    ObjectRef,
    annotations_of,
    check,
    is_being_deleted,
    name_of,
    redact_text,
    value_at,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object

API = "snapshot.storage.k8s.io/v1"
DEFAULT_CLASS = "snapshot.storage.kubernetes.io/is-default-class"
READY_TIMEOUT = HOUR
"""Seconds after which a snapshot that is not ready counts as failed. Large snapshots take a while to upload."""


class _Problem(NamedTuple):
    code: str
    text: str


@check(
    "RST-VOL-001",
    "Every claim with snapshots has enough usable ones, and a recent one",
    severity="high",
    impact="observe",
    why="A snapshot that is not ready to use cannot be restored, and schedules stop without an error.",
    remedy="See the events of the snapshot, and the log of the snapshot controller.",
    controls=BACKUP,
    requires=["kind:volumesnapshots.snapshot.storage.k8s.io"],
    causes=[Cause("no-usable-snapshot", "loss", "{object} {lacks|lack} recent, usable snapshots")],
)
def check_snapshots(cluster: ConnectedCluster, restore_plan: Plan, judge: Judge) -> None:
    """There must be enough recent snapshots that are ready to use, and their class and its driver
    must exist. The check also fails for a snapshot that is not ready to use and has an error, or is
    older than an hour.

    `volumes:` in the restore plan sets the claims, ages and counts. Any other claim that has a
    snapshot is also checked, against the plan's RPO or a default of 26 h. Such a claim is skipped
    if only its snapshots exist, and is inconclusive if all of them are being deleted.

    Snapshots of an earlier claim with the same name do not count. A claim that has only those is
    skipped until its first snapshot is due.
    """
    snapshots(
        judge, cluster, restore_plan.volumes, server_time(cluster), restore_plan.objectives.oldest
    )


def snapshots(
    judge: Judge,
    cluster: ConnectedCluster,
    volume_plans: Sequence[VolumePlan],
    now: float,
    rpo: float | None = None,
) -> None:
    """Checks that each claim in the plan, and each other existing claim with snapshots, has enough usable snapshots,
    that one is recent, and that the driver of their class is installed. ``rpo`` is the age limit for claims that are
    not in the plan.

    Raises `NotEvaluated` if there are no such claims.
    """
    snapshots_by_claim = _snapshots_by_claim(cluster)
    plans = {(plan.namespace, plan.claim): plan for plan in volume_plans}
    if not (snapshots_by_claim or plans):
        raise NotEvaluated(
            "no claim was ever snapshotted, and the restore plan names none in `volumes`"
        )

    classes = {name_of(obj): obj for obj in cluster.resource(API, "VolumeSnapshotClass").list()}
    drivers = _drivers(cluster)
    listed_claims = cluster.resource("v1", "PersistentVolumeClaim").list()
    claims = {(claim["metadata"]["namespace"], name_of(claim)): claim for claim in listed_claims}

    for key in sorted(snapshots_by_claim.keys() | plans.keys()):
        namespace, name = key
        ref = ObjectRef("PersistentVolumeClaim", name, namespace)
        subject = Subject(f"claim {namespace}/{name}", ref)
        if key in plans:
            judge.require(subject)

        same_name = snapshots_by_claim.get(key, [])
        claim = claims.get(key)
        if claim is None and key not in plans:
            reason = "only its snapshots exist; if the claim should exist too, list it in `volumes`"
            judge.skipped(subject, reason)
            continue

        if not (same_name or key in plans):
            explanation = "all its snapshots are being deleted, as some backup tools do; if some should remain, list it"
            judge.inconclusive(subject, f"{explanation} in `volumes`")
            continue

        plan = plans.get(key) or aged(VolumePlan(namespace=namespace, claim=name), rpo)
        own = [each for each in same_name if not (claim and is_newer(claim, each, taken_at(each)))]
        if claim and same_name and not own and now - created_at(claim) <= plan.max_age:
            judge.skipped(subject, "its snapshots are of an earlier claim with the same name")
            continue

        problems = [_Problem("none", "it has no snapshot")]
        if own:
            problems = [
                *_snapshot_problems(own, plan, now),
                *_class_problems(own, classes, drivers),
            ]
        if claim is None and not problems:
            judge.inconclusive(subject, "the claim does not exist, although it has snapshots")
            continue

        summary = "; ".join(text for _, text in problems)
        summary = summary or f"{len(own)} snapshots, the newest recent enough"
        rule = f"{plan.keep} snapshots can be used, the newest no older than {format_hours(plan.max_age)}"
        codes = ",".join(sorted({code for code, _ in problems}))
        judge.that(not problems, subject, seen=summary, rule=rule, code=f"volume-snapshots:{codes}")


def _snapshots_by_claim(cluster: ConnectedCluster) -> dict[tuple[str, str], list[Object]]:
    """The key is the namespace and the name of the claim. Its list is empty if all are being deleted."""
    by_claim: dict[tuple[str, str], list[Object]] = {}
    for snapshot in cluster.resource(API, "VolumeSnapshot").list():
        source = value_at(snapshot, "spec.source.persistentVolumeClaimName")
        if source:
            of_claim = by_claim.setdefault((snapshot["metadata"]["namespace"], source), [])
            if not is_being_deleted(snapshot):  # it stays readyToUse while terminating
                of_claim.append(snapshot)
    return by_claim


def _drivers(cluster: ConnectedCluster) -> set[str]:
    """Returns the CSI drivers of a cluster. A driver need not have a CSIDriver object; kubelets register it anyway
    (https://kubernetes-csi.github.io/docs/csi-driver-object.html)."""
    drivers = set(map(name_of, cluster.resource("storage.k8s.io/v1", "CSIDriver").list()))
    for node in cluster.resource("storage.k8s.io/v1", "CSINode").list():
        drivers.update(driver["name"] for driver in node["spec"].get("drivers") or [])
    return drivers


def _snapshot_problems(own: Sequence[Object], plan: VolumePlan, now: float) -> Iterator[_Problem]:
    """Yields why the snapshots of one claim are unusable, too few or too old."""
    usable = []
    for snapshot in own:
        age = now - seconds_of(snapshot["metadata"]["creationTimestamp"])
        error = redact_text(value_at(snapshot, "status.error.message"))
        if value_at(snapshot, "status.readyToUse"):
            usable.append(snapshot)
        elif error or age > READY_TIMEOUT:
            text = f"snapshot {name_of(snapshot)} cannot be used {format_hours(age)} after it was created"
            yield _Problem("not-ready", f"{text}: {error or 'no reason given'}")

    if len(usable) < plan.keep:
        yield _Problem("too-few", f"{len(usable)} of its snapshots can be used")
    if not usable:
        return

    newest = max(usable, key=creation_time)
    age = now - creation_time(newest)
    if age < -1:  # both times are in whole seconds
        text = f"its newest snapshot {name_of(newest)} is {format_hours(-age)} in the future"
        yield _Problem("in-future", f"{text}: a clock or its timestamp is wrong")
    elif age > plan.max_age:
        text = f"its newest snapshot {name_of(newest)} is {format_hours(age)} old"
        yield _Problem("too-old", text)


def _class_problems(
    own: Sequence[Object], classes: dict[str, Object], drivers: set[str]
) -> Iterator[_Problem]:
    """Checks the class of the newest snapshot, whether that is usable or not."""
    name = max(own, key=creation_time)["spec"].get("volumeSnapshotClassName")
    if not name:
        if not any(annotations_of(obj).get(DEFAULT_CLASS) == "true" for obj in classes.values()):
            text = "it names no VolumeSnapshotClass, and none is the default"
            yield _Problem("no-default-class", text)
    elif name not in classes:
        yield _Problem("class-missing", f"its VolumeSnapshotClass {name} does not exist")
    elif (driver := classes[name].get("driver")) not in drivers:
        text = f"the driver {driver} of its VolumeSnapshotClass {name} is not installed"
        yield _Problem("driver-missing", text)


def creation_time(snapshot: Object) -> float:
    return seconds_of(taken_at(snapshot))
