"""Tests an application's own backup: runs its job, restores the new dump into a temporary server, and compares rows."""

from __future__ import annotations

import copy
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from functools import partial
from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.stateful.database_replication import MAX_REPLICATION_LAG
from pytest_k8sha.checks.restore.backup_cronjobs import cronjob_of, why
from pytest_k8sha.checks.restore.controls import RESTORE
from pytest_k8sha.checks.restore.databases import dump_source, dump_stores
from pytest_k8sha.checks.restore.databases.dump_stores import DUMPS, Dump
from pytest_k8sha.checks.restore.databases.restorable import ClaimServer
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.durations import HOUR, format_hours
from pytest_k8sha.core.errors import Inconclusive, K8shaError
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.kubernetes.conditions import finished_condition
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.kubernetes.pod_templates import template_of
from pytest_k8sha.core.model import Verdict, nonce
from pytest_k8sha.core.reason_code import MissingPrerequisite, ReasonCode
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups import helper_pod
from pytest_k8sha.experiments.backups.helper_pod import claim_like, temporary_object
from pytest_k8sha.experiments.databases import operators
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.thresholds import check_age

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.checks.restore.databases.dump_restore import Table
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.plan import ApplicationPlan, Plan
    from pytest_k8sha.experiments.databases.named import NamedDatabase

EMPTY_GZIP_BYTES = 64
"""An upper bound for the size of empty input after gzip, or after tar and gzip. Every real dump is larger."""

MAX_PARALLEL = 3
"""The number of applications that are tested concurrently."""

JOB_TTL = HOUR
"""Seconds after which the cluster deletes a finished job (``ttlSecondsAfterFinished``)."""


@dataclass
class Trial:
    """The result of one restore: the tables ``before`` and ``after`` the job ran, and those the dump ``restored``."""

    before: dict[str, Table]
    after: dict[str, Table]
    restored: dict[str, Table] = field(default_factory=dict)
    missing: str = ""
    """Why there is no dump; empty when there is one."""
    said: str = ""
    """The errors that the restore printed."""
    damage: str = ""
    """Why the dump is not complete, even if its tables are."""


@check(
    "RST-APP-001",
    "A dump from the application's own backup job can be restored with every table and row",
    severity="critical",
    impact="disrupt",
    why="A dump piped into gzip succeeds even if the dump command fails: the job is green, and its file is empty.",
    remedy="Make the job fail when any of its commands fails (set -o pipefail), and dump the whole database.",
    controls=RESTORE,
    requires=["nodes:real"],
    causes=[
        Cause("dump-not-restorable", "loss", "The dump of {object} does not restore completely")
    ],
)
def check_dumps_restore(cluster: Cluster, restore_plan: Plan, judge: Judge) -> None:
    """The check fails if the newest file in the claim is empty or older than `max_age`. It then runs
    the job once more, with an empty claim in place of the real one, and restores that dump. The
    source is read before and after the job, so every row that did not change in between must be in
    the dump. For PostgreSQL it compares `database`, by default `postgres`.

    The job repeats all of its side effects. One that mirrors its claim to a bucket
    (`aws s3 sync --delete`, `mc mirror --remove`) would empty the bucket. It therefore runs only
    with `claim_only: true`, which confirms that it writes nowhere else. A job that needs the
    existing content of its claim is inconclusive.
    """
    restore(judge, cluster, restore_plan.applications, restore_plan.databases)


def restore(
    judge: Judge,
    cluster: Cluster,
    plans: Sequence[ApplicationPlan],
    declared: Sequence[NamedDatabase] = (),
) -> None:
    """Tests every application of the plan that names a claim. Raises `NotEvaluated` if none does."""
    dump_plans = [plan for plan in plans if plan.claim]
    if not dump_plans:
        problem = (
            "the restore plan names no application with the claim that its dumps are written to"
        )
        raise MissingPrerequisite(
            ReasonCode.NEEDS_RESTORE_PLAN,
            problem,
            remedy="name both in `applications` of the restore plan",
        )

    judge.require(*map(_subject, dump_plans))

    # One result at a time, so that an error keeps earlier findings.
    with ThreadPoolExecutor(MAX_PARALLEL) as pool:
        for plan_judge in pool.map(partial(_test_dump, cluster, declared, judge), dump_plans):
            judge.findings += plan_judge.findings


def _subject(plan: ApplicationPlan, suffix: str = "") -> Subject:
    return Subject(f"dump of {plan}{suffix}", cronjob_of(plan))


def _test_dump(
    cluster: Cluster, declared: Sequence[NamedDatabase], parent: Judge, plan: ApplicationPlan
) -> Judge:
    """Tests the stored dump and a new dump of one application. Returns a judge of its own, since applications
    are tested concurrently.
    """
    judge = Judge(rule=parent.rule, remedy=parent.remedy)
    # A new dump that restores proves nothing about the existing dumps, which a recovery would use.
    try:
        check_newest_dump(judge, plan, *_newest_stored_dump(cluster, plan))
    except K8shaError as error:
        judge.inconclusive(_subject(plan), str(error))

    try:
        reason = _skip_reason(cluster, plan, declared)
        if reason:
            judge.skipped(_subject(plan), f"no trial restore was run: {reason}")
        else:
            report(judge, plan, attempt(cluster, plan, declared))
    except K8shaError as error:
        judge.inconclusive(_subject(plan), str(error))
    return judge


def _skip_reason(cluster: Cluster, plan: ApplicationPlan, declared: Sequence[NamedDatabase]) -> str:
    """Returns why the job may not be rerun or its dump cannot be restored, or an empty string."""
    if not plan.claim_only:
        return "the plan does not say that its job writes to this claim and nowhere else (claim_only: true)"
    if plan.system or dump_source.candidates(cluster, plan, declared):
        return ""
    return f"its namespace has no {operators.engines()} to restore it in"


def _newest_stored_dump(cluster: Cluster, plan: ApplicationPlan) -> tuple[Dump | None, float]:
    """Returns the newest dump in the application's own claim, which is mounted read-only, and the time on the same
    clock. Raises `Inconclusive` if there is none and the job has not succeeded yet."""
    job = cluster.resource("batch/v1", "CronJob").get(plan.cronjob, plan.namespace)
    reader = helper_pod.manifest(template_of(job), {DUMPS: plan.claim})
    with helper_pod.running(cluster, reader, plan.namespace) as pod:
        done = pod.run(dump_stores.LIST, timeout=120)
    if done.code or done.stderr:
        raise Inconclusive(f"the claim {plan.claim} cannot be read: {done.stderr.strip()[-300:]}")

    # The format may be any, so no name is taken for that of a log or a checksum.
    files, now = dump_stores.parse_listing(done.stdout)
    matching = [file for file in files if fnmatchcase(PurePosixPath(file.path).name, plan.file)]
    latest = dump_stores.newest([Dump(file.path, (file,)) for file in matching])

    if latest is None and not (job.get("status") or {}).get("lastSuccessfulTime"):
        raise Inconclusive(
            f"CronJob {plan} has not succeeded yet, and its claim has no file {plan.file}"
        )
    return latest, now


def check_newest_dump(judge: Judge, plan: ApplicationPlan, latest: Dump | None, now: float) -> None:
    """Fails if the newest existing dump is empty or too old. It never passes a dump, since the content is not read."""
    fail = partial(
        judge.failed, _subject(plan), rule="a backup job leaves a backup", name=str(plan)
    )
    if latest is None:
        fail(seen=f"its claim has no file {plan.file}", code="dump-missing")
        return

    path = f"{DUMPS}/{latest.path}"
    description = f"the newest file {path} of its claim has {latest.size} bytes"
    if latest.size < EMPTY_GZIP_BYTES:
        fail(seen=description, code="dump-empty")
        return

    age = Judge(
        rule=f"the newest dump is no older than {format_hours(plan.max_age)}", remedy=judge.remedy
    )
    written, current = (Interval(time, time + 1) for time in (latest.written, now))
    remedy = "find out why the job writes no new file to its claim"
    check_age(
        age,
        _subject(plan, f": age of {path}"),
        written,
        current,
        plan.max_age,
        remedy,
        name=str(plan),
    )
    age_problems = [finding for finding in age.findings if finding.verdict is not Verdict.PASSED]
    judge.findings += age_problems
    if not age_problems:
        dump_age = format_hours(now - latest.written)
        judge.skipped(_subject(plan, ": stored file"), f"{description}, and is {dump_age} old")


def attempt(
    cluster: Cluster, plan: ApplicationPlan, declared: Sequence[NamedDatabase] = ()
) -> Trial:
    """Creates and restores one dump. Raises `K8shaError` if it cannot, which proves nothing about the dump."""
    cronjob = cluster.resource("batch/v1", "CronJob").get(plan.cronjob, plan.namespace)
    database = dump_source.choose(dump_source.candidates(cluster, plan, declared), plan, cronjob)
    primary = operators.primary_of(database)
    pod = next(
        member_pod for member_pod in database.pods() if member_pod["metadata"]["name"] == primary
    )
    before = database.digests(primary, plan)
    if not any(table.rows for table in before.values()):
        message = f"{database} has no rows to restore in the database that the plan names"
        raise Inconclusive(message, remedy="set `database` of the application in the restore plan")

    database.lagging(MAX_REPLICATION_LAG)  # jobs often dump a replica, so let the replicas catch up
    with rerun(cluster, plan) as claim:
        trial = Trial(before, database.digests(primary, plan, before))
        with database.scratch_server(pod, claim, plan) as scratch_pod:
            path, size = scratch_pod.dump()
            if not size:
                problem = (
                    f"its file {path} is empty"
                    if path
                    else f"it left no file {plan.file} in its claim"
                )
                trial.missing = f"the job succeeded, and {problem}"
                return trial

            trial.said = scratch_pod.restore(path)
            trial.damage = scratch_pod.damage if isinstance(scratch_pod, ClaimServer) else ""
            trial.restored = scratch_pod.digests(before)
    return trial


@contextmanager
def rerun(cluster: Cluster, plan: ApplicationPlan) -> Iterator[str]:
    """Runs the job to completion with a temporary claim in place of its own, and yields the name of that claim. All
    other side effects of the job are repeated, so only a job that writes nowhere else may be rerun.

    Raises `Inconclusive` if the job does not use the plan's claim, or fails: it may not expect an empty claim. Raises
    `ApiError`, and `WaitTimeout` if it takes longer than ``plan.takes``.
    """
    cronjob = cluster.resource("batch/v1", "CronJob").get(plan.cronjob, plan.namespace)
    claims = cluster.resource("v1", "PersistentVolumeClaim")
    jobs = cluster.resource("batch/v1", "Job")
    claim = claim_like(claims.get(plan.claim, plan.namespace), "k8sha-dumps")
    job = manifest(cronjob, plan, claim["metadata"]["name"], cluster.run.labels)
    with temporary_object(claims, claim, plan.namespace) as claim_name:
        with temporary_object(jobs, job, plan.namespace) as name:
            goal = f"the backup job {plan.namespace}/{name} ends"
            last = eventually(
                lambda: finished_condition(jobs.get(name, plan.namespace)) or {},
                what=goal,
                timeout=plan.takes,
            )

        if last["type"] == "Failed":
            problem = (
                f"the job of CronJob {plan} failed when it was run with an empty claim: {why(last)}"
            )
            raise Inconclusive(
                problem, remedy="run it by hand with an empty claim, and read its log"
            )
        yield claim_name


def manifest(
    cronjob: Object, plan: ApplicationPlan, claim: str, labels: Mapping[str, str]
) -> Object:
    """Returns the Job that the CronJob would create, with ``claim`` in place of the plan's and ``labels`` on its pods.
    It has no owner reference, so that it does not count as the CronJob's last success."""
    template = copy.deepcopy(cronjob["spec"]["jobTemplate"])
    meta = template.get("metadata") or {}
    spec = template["spec"]
    spec["ttlSecondsAfterFinished"] = JOB_TTL
    pod = spec["template"]
    pod["metadata"] = {**(pod.get("metadata") or {}), "labels": {**labels_of(pod), **labels}}
    mounted = [v.get("persistentVolumeClaim") or {} for v in pod["spec"].get("volumes") or []]
    matching = [volume for volume in mounted if volume.get("claimName") == plan.claim]
    if not matching:
        claim_names = ", ".join(sorted(v["claimName"] for v in mounted if v)) or "none"
        raise Inconclusive(
            f"CronJob {plan} does not write to the claim {plan.claim}; its claims: {claim_names}"
        )

    for volume in matching:
        volume["claimName"] = claim

    kept = {key: meta[key] for key in ("labels", "annotations") if key in meta}
    return {"metadata": {**kept, "name": nonce("k8sha-backup")}, "spec": spec}


def report(judge: Judge, plan: ApplicationPlan, trial: Trial) -> None:
    """Checks that each table is in the dump, with every row that did not change while the dump was taken."""
    if trial.missing:
        rule = "a backup job that succeeds leaves a backup"
        judge.failed(
            _subject(plan), seen=trial.missing, rule=rule, name=str(plan), code="job-left-no-dump"
        )
        return

    if not trial.restored:
        problem = f"it holds no table. {trial.said}".strip()
        rule = "a dump holds the tables of its database"
        judge.failed(
            _subject(plan), seen=problem, rule=rule, name=str(plan), code="dump-without-tables"
        )
        return
    if trial.damage:
        judge.failed(_subject(plan), seen=trial.damage, name=str(plan), code="restore-errors")

    for table in sorted(trial.before.keys() & trial.after.keys()):
        subject = _subject(plan, f": table {table}")
        name = f"{plan}: {table}"
        if table in plan.excluded:
            judge.skipped(subject, "the restore plan excludes it")
            continue

        before = trial.before[table]
        after = trial.after[table]
        restored = trial.restored.get(table)
        if restored is None:
            observation = f"it is not in the dump, and has {before.rows} rows. {trial.said}".strip()
            judge.failed(subject, seen=observation, name=name, code="table-missing")
        elif _is_unchanged(before, after):
            if restored.holds(before):
                shortfall = ""
            elif restored.rows == before.rows:
                shortfall = f" of {before.rows}, with different content"
            else:
                shortfall = f" of {before.rows}"
            observation = f"{restored.rows} rows were restored{shortfall}"
            judge.that(
                restored.holds(before), subject, seen=observation, name=name, code="rows-differ"
            )
        else:
            _judge_changing_table(judge, subject, name, before, after, restored)


def _is_unchanged(before: Table, after: Table) -> bool:
    """Returns whether the source table was the same before and after the job."""
    return before.holds(after) and before.writers == after.writers and before.sample == after.sample


def _judge_changing_table(
    judge: Judge, subject: str, name: str, before: Table, after: Table, restored: Table
) -> None:
    """Reports on a table that changed while it was dumped."""
    unchanged = before.untouched(after)
    if unchanged:
        lost = restored.lacks(unchanged)
        observation = (
            f"{unchanged.total() - lost} of {unchanged.total()} unchanged rows were restored"
        )
        judge.that(not lost, subject, seen=observation, name=name, code="rows-differ")
    elif before.rows and not restored.rows:
        judge.inconclusive(
            subject, "it was restored empty, and all of its rows changed during the dump"
        )
    else:
        judge.skipped(subject, "all of its rows changed during the dump, so none can be compared")
