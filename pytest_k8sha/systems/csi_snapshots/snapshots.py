"""Checks the number, age and class of the VolumeSnapshots of each claim. Read-only."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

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
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object

API = "snapshot.storage.k8s.io/v1"
DEFAULT_CLASS = "snapshot.storage.kubernetes.io/is-default-class"
READY_TIMEOUT = HOUR
"""Seconds after which a snapshot that is not ready counts as failed. Large snapshots take a while to upload."""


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
    snapshots_by_claim: dict[tuple[str, str], list[Object]] = {}
    for snapshot in cluster.resource(API, "VolumeSnapshot").list():
        source = (snapshot["spec"].get("source") or {}).get("persistentVolumeClaimName")
        if source:
            claim_snapshots = snapshots_by_claim.setdefault(
                (snapshot["metadata"]["namespace"], source), []
            )
            if not is_being_deleted(snapshot):  # it stays readyToUse while terminating
                claim_snapshots.append(snapshot)

    plans = {(plan.namespace, plan.claim): plan for plan in volume_plans}
    if not (snapshots_by_claim or plans):
        raise NotEvaluated(
            "no claim was ever snapshotted, and the restore plan names none in `volumes`"
        )

    classes = {
        c["metadata"]["name"]: c for c in cluster.resource(API, "VolumeSnapshotClass").list()
    }
    drivers = _drivers(cluster)
    claims = {
        (claim["metadata"]["namespace"], name_of(claim)): claim
        for claim in cluster.resource("v1", "PersistentVolumeClaim").list()
    }
    for key in sorted(snapshots_by_claim.keys() | plans.keys()):
        namespace, name = key
        subject = Subject(
            f"claim {namespace}/{name}", ObjectRef("PersistentVolumeClaim", name, namespace)
        )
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

        problems = _snapshot_problems(own, plan, now, classes, drivers)
        if claim is None and not problems:
            judge.inconclusive(subject, "the claim does not exist, although it has snapshots")
            continue

        summary = "; ".join(text for _, text in problems)
        summary = summary or f"{len(own)} snapshots, the newest recent enough"
        rule = f"{plan.keep} snapshots can be used, the newest no older than {format_hours(plan.max_age)}"
        codes = ",".join(sorted({code for code, _ in problems}))
        judge.that(not problems, subject, seen=summary, rule=rule, code=f"volume-snapshots:{codes}")


def _drivers(cluster: ConnectedCluster) -> set[str]:
    """Returns the CSI drivers of a cluster. A driver need not have a CSIDriver object; kubelets register it anyway
    (https://kubernetes-csi.github.io/docs/csi-driver-object.html)."""
    drivers = {
        driver["metadata"]["name"]
        for driver in cluster.resource("storage.k8s.io/v1", "CSIDriver").list()
    }
    nodes = cluster.resource("storage.k8s.io/v1", "CSINode").list()
    return drivers | {
        driver["name"] for node in nodes for driver in node["spec"].get("drivers") or []
    }


def _snapshot_problems(
    claim_snapshots: Sequence[Object],
    plan: VolumePlan,
    now: float,
    classes: dict[str, Object],
    drivers: set[str],
) -> list[tuple[str, str]]:
    """Returns a cause code and a description for each problem with the snapshots of one claim."""
    if not claim_snapshots:
        return [("none", "it has no snapshot")]

    problems = []
    usable = [
        snapshot for snapshot in claim_snapshots if (snapshot.get("status") or {}).get("readyToUse")
    ]
    for snapshot in claim_snapshots:
        status = snapshot.get("status") or {}
        name = snapshot["metadata"]["name"]
        age = now - seconds_of(snapshot["metadata"]["creationTimestamp"])
        error = redact_text((status.get("error") or {}).get("message"))
        if not status.get("readyToUse") and (error or age > READY_TIMEOUT):
            message = (
                f"snapshot {name} cannot be used {format_hours(age)} after it was created: "
                f"{error or 'no reason given'}"
            )
            problems.append(("not-ready", message))

    if len(usable) < plan.keep:
        problems.append(("too-few", f"{len(usable)} of its snapshots can be used"))
    if usable:
        newest = max(usable, key=creation_time)
        age = now - creation_time(newest)
        name = newest["metadata"]["name"]
        if age < -1:  # both times are in whole seconds
            message = (
                f"its newest snapshot {name} is {format_hours(-age)} in the future: "
                "a clock or its timestamp is wrong"
            )
            problems.append(("in-future", message))
        elif age > plan.max_age:
            problems.append(("too-old", f"its newest snapshot {name} is {format_hours(age)} old"))

    # The class is that of the newest snapshot, whether it is usable or not.
    class_name = max(claim_snapshots, key=creation_time)["spec"].get("volumeSnapshotClassName")
    default = [n for n, c in classes.items() if annotations_of(c).get(DEFAULT_CLASS) == "true"]
    if class_name and class_name not in classes:
        problems.append(("class-missing", f"its VolumeSnapshotClass {class_name} does not exist"))
    elif not class_name and not default:
        problems.append(
            ("no-default-class", "it names no VolumeSnapshotClass, and none is the default")
        )
    elif class_name and classes[class_name].get("driver") not in drivers:
        driver = classes[class_name].get("driver")
        message = f"the driver {driver} of its VolumeSnapshotClass {class_name} is not installed"
        problems.append(("driver-missing", message))
    return problems


def creation_time(snapshot: Object) -> float:
    return seconds_of(taken_at(snapshot))
