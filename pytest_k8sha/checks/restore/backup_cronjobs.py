"""CronJobs that make backups: whether they are active, and whether they succeed. Read-only."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.controls import BACKUP
from pytest_k8sha.checks.restore.coverage.cronjobs import DELETES, NAMED, RESTORES
from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.commands import command
from pytest_k8sha.core.durations import DAY, format_hours
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.fix import Fix
from pytest_k8sha.core.kubernetes.conditions import finished_condition
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.owners import is_owned_by
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.experiments.backups.plan import ApplicationPlan, aged
from pytest_k8sha.experiments.probes.cluster_health.control_plane import server_time
from pytest_k8sha.models.workloads.inventory import is_judged

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.backups.plan import Plan


MIN_SCHEDULE_INTERVAL = 60.0
"""The minimum seconds between two runs of a CronJob. A success timestamp less than this far in the future, due to clock
skew, cannot hide a failed run."""

_RESTORE_TEST = re.compile(
    r"(restore|recovery)-?(test|drill|check|verif)|(\btest|verify|check)-(backup-)?restore"
)
_UNBLOCK = (
    "read the events and the log of that Job, and delete it if it makes no progress; "
    "then set spec.jobTemplate.spec.activeDeadlineSeconds well above the time of a normal run"
)


def plans_to_check(
    cluster: Cluster, plans: Sequence[ApplicationPlan], rpo: float | None = None
) -> list[ApplicationPlan]:
    """Returns the backups in the plan or, if there are none, the CronJobs with names such as backup or dump. Those must
    meet ``rpo``, if given.

    Raises `NotEvaluated` if there is neither.
    """
    if plans:
        return list(plans)

    jobs = [job["metadata"] for job in cluster.snapshot.current("batch/v1", "CronJob")]
    cronjob_plans = []
    for namespace, name in sorted((meta["namespace"], meta["name"]) for meta in jobs):
        if is_judged(namespace, ()) and NAMED.search(name):
            plan = ApplicationPlan(namespace=namespace, cronjob=name)
            cronjob_plans.append(aged(plan, rpo))
    if not cronjob_plans:
        raise NotEvaluated(
            "the restore plan names no application that backs itself up, and no CronJob has backup, dump or "
            "snapshot in its name",
            remedy="name it in `applications` of the restore plan",
        )
    return cronjob_plans


@check(
    "RST-JOB-001",
    "Every backup CronJob is active, and its last run succeeded recently enough",
    severity="critical",
    impact="observe",
    why="A CronJob that fails every night sends no alert by itself.",
    remedy="Read the log of the job's pod, and set an alert on missing successes.",
    controls=BACKUP,
    causes=[
        Cause("backup-job-fails", "loss", "{object} {has|have} not made a recent backup"),
        Cause(
            "restore-test-fails",
            "loss",
            "{object} {does|do} not complete a restore test",
            code="restore-test",
        ),
    ],
    reads=["cronjobs.batch", "jobs.batch"],
)
def check_jobs_succeed(cluster: Cluster, restore_plan: Plan, judge: Judge) -> None:
    """The check fails if the CronJob is suspended, or if its last run failed or is older than
    `max_age`. Without a plan, it covers CronJobs whose names contain backup, dump or snapshot, and
    uses the RPO if one is set. It skips names that also contain delete, prune, clean or purge. List
    such CronJobs in the plan if they also create backups.

    A CronJob with a name such as backup-restore-test is not held to the age of a backup. It fails if
    its last Job failed, or if a Job has blocked later runs for more than a day.
    """
    succeeding(judge, cluster, restore_plan.applications, restore_plan.objectives.oldest)


def succeeding(
    judge: Judge, cluster: Cluster, plans: Sequence[ApplicationPlan], rpo: float | None = None
) -> None:
    """Checks that each backup CronJob is active, and that its last run succeeded recently enough. The age limit comes
    from the plan, or from ``rpo`` if the plan sets none."""
    judge.require(*map(cronjob_of, plans))
    for plan in plans_to_check(cluster, plans, rpo):
        if not plans and DELETES.search(plan.cronjob):
            reason = "its name suggests that it deletes backups; if it creates one, list it in `applications`"
            judge.skipped(cronjob_of(plan), reason)
            continue

        cronjob = cluster.resource("batch/v1", "CronJob").find(plan.cronjob, plan.namespace)
        if cronjob is None:
            remedy = "recreate it, or correct the restore plan"
            judge.failed(
                cronjob_of(plan),
                seen="there is no such CronJob",
                remedy=remedy,
                code="cronjob-missing",
            )
            continue

        is_suspended = (cronjob.get("spec") or {}).get("suspend")
        if "nodes:real" not in cluster.capabilities.known and not is_suspended:
            judge.skipped(
                cronjob_of(plan),
                "it is active; checking that its jobs succeed needs nodes that run pods",
            )
            continue

        uid = cronjob["metadata"]["uid"]
        jobs = cluster.resource("batch/v1", "Job").list(plan.namespace)
        owned_jobs = [job for job in jobs if is_owned_by(job, uid)]
        report(judge, plan, cronjob, owned_jobs, server_time(cluster), is_listed=bool(plans))


def cronjob_of(plan: ApplicationPlan) -> ObjectRef:
    return ObjectRef("CronJob", plan.cronjob, plan.namespace, "batch/v1")


def report(
    judge: Judge,
    plan: ApplicationPlan,
    cronjob: Object,
    jobs: Sequence[Object],
    now: float,
    *,
    is_listed: bool = False,
) -> None:
    """Judges one CronJob by its status and its remaining jobs, at ``now`` in seconds since the epoch. ``is_listed``
    means that the restore plan names it."""
    subject = cronjob_of(plan)
    status = cronjob.get("status") or {}

    if not is_listed and _RESTORE_TEST.search(plan.cronjob):
        _judge_restore_test(judge, subject, cronjob, jobs, now)
        return

    if (cronjob.get("spec") or {}).get("suspend"):
        # One that never ran on its schedule may be a template for `kubectl create job --from`.
        ran_as_backup = status.get("lastScheduleTime") and not RESTORES.search(plan.cronjob)
        fix = _resume_fix(cronjob) if is_listed or ran_as_backup else None
        judge.failed(
            subject,
            seen="it is suspended, so no backups are created",
            remedy="set spec.suspend: false",
            field="spec.suspend",
            code="cronjob-suspended",
            fix=fix,
        )
        return

    failure = _last_failure(jobs)
    if failure:
        judge.failed(
            subject,
            seen=failure,
            remedy="read the log of the job's pod; a backup that fails once may have failed every day",
            code="last-job-failed",
        )
        return

    success = _last_success(status, jobs)
    due = status.get("lastScheduleTime") or ""
    # A run was scheduled after the last success and is not active, so it did not succeed.
    if due > success and not status.get("active"):
        judge.failed(
            subject,
            seen=f"its run {format_hours(now - seconds_of(due))} ago did not succeed, and its job is gone",
            remedy="keep failed jobs (failedJobsHistoryLimit, ttlSecondsAfterFinished), and read the log of the next",
            code="last-job-failed",
        )
        return

    _judge_age(judge, plan, cronjob, jobs, success, now)


def _judge_restore_test(
    judge: Judge, subject: ObjectRef, cronjob: Object, jobs: Sequence[Object], now: float
) -> None:
    if blocked := _blocking_job(cronjob, jobs, now, DAY):
        judge.failed(subject, seen=blocked, remedy=_UNBLOCK, code="restore-test:blocked")
    elif failure := _last_failure(jobs):
        retry = command(
            "kubectl -n {} create job {} --from {}",
            subject.namespace,
            f"{subject.name}-retry",
            f"cronjob/{subject.name}",
        )
        remedy = (
            "read the log of the job's pod, because the backups may be unusable; "
            f"correct the cause, and run `{retry}`"
        )
        judge.failed(subject, seen=failure, remedy=remedy, code="restore-test:failed")
    else:
        reason = "its name suggests that it tests a restore; if it creates a backup, list it in `applications`"
        judge.skipped(subject, reason)


def _blocking_job(cronjob: Object, jobs: Sequence[Object], now: float, limit: float) -> str:
    """Describes the Job that has kept later ones from starting for over ``limit`` seconds; empty if none has."""
    if value_at(cronjob, "spec.concurrencyPolicy") != "Forbid":
        return ""

    # A Job that was created by hand is not in this list, and blocks nothing.
    active = {entry.get("name") for entry in value_at(cronjob, "status.active") or ()}
    for job in jobs:
        if name_of(job) not in active or finished_condition(job):
            continue

        started = value_at(job, "status.startTime") or job["metadata"]["creationTimestamp"]
        age = now - seconds_of(started)
        if age > limit:
            return (
                f"its Job {name_of(job)} has not finished in {format_hours(age)}, "
                "and concurrencyPolicy: Forbid blocks all later runs"
            )
    return ""


def _last_failure(jobs: Sequence[Object]) -> str:
    """Describes the last finished Job if it failed; otherwise empty."""
    finished = [job for job in jobs if finished_condition(job)]
    if not finished:
        return ""

    # The server writes all timestamps in one format, so they sort as strings.
    last_job = max(finished, key=lambda job: str(job["status"].get("startTime", "")))
    end = finished_condition(last_job)
    if end and end["type"] == "Failed":
        return f"its last job {name_of(last_job)} failed: {why(end)}"
    return ""


def _last_success(status: Object, jobs: Sequence[Object]) -> str:
    """Returns the timestamp of the last successful run; empty if there was none."""
    timestamps: list[str] = [status.get("lastSuccessfulTime") or ""]
    for job in jobs:
        end = finished_condition(job)
        if end and end["type"] == "Complete":
            timestamps.append(job["status"].get("completionTime") or "")
    return max(timestamps)


def _judge_age(
    judge: Judge,
    plan: ApplicationPlan,
    cronjob: Object,
    jobs: Sequence[Object],
    success: str,
    now: float,
) -> None:
    """Checks the time since the last success, or since the CronJob was created if there was none."""
    subject = cronjob_of(plan)
    age = now - seconds_of(success or cronjob["metadata"]["creationTimestamp"])
    if success and age < -MIN_SCHEDULE_INTERVAL:
        judge.failed(
            subject,
            seen=f"its last success is {format_hours(-age)} in the future: "
            "a clock was wrong, which hides later failures",
            remedy="synchronize the clocks with NTP, and recreate the CronJob, which keeps the wrong time",
            code="timestamp-in-future",
        )
        return

    age = max(0.0, age)
    if age > plan.max_age:
        last_event = "it last succeeded" if success else "it never succeeded, and was created"
        seen = f"{last_event} {format_hours(age)} ago"
        remedy = "find out why no job was started: the schedule, a job that never ends, a quota"
        blocked = _blocking_job(cronjob, jobs, now, min(plan.max_age, DAY))
        if blocked:
            seen += f"; {blocked}"
            remedy = _UNBLOCK

        judge.failed(
            subject,
            seen=seen,
            rule=f"a backup is no older than {format_hours(plan.max_age)}",
            remedy=remedy,
            code="backup-too-old" if success else "never-succeeded",
        )
    elif success:
        judge.passed(subject, f"it last succeeded {format_hours(age)} ago")
    else:
        judge.inconclusive(
            subject, f"it was created {format_hours(age)} ago, and has not been due yet"
        )


def _resume_fix(cronjob: Object) -> Fix:
    change = changes.patch(
        {"apiVersion": "batch/v1", "kind": "CronJob", **cronjob}, {"spec": {"suspend": False}}
    )
    return Fix("Resume the CronJob; the last run that it missed may start at once.", (change,))


def why(end: Object) -> str:
    """Returns the reason and message of a condition in one line."""
    return f"{end.get('reason', '')} {redact_text(end.get('message', ''))}".strip()
