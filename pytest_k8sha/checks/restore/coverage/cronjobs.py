"""The claims that backup CronJobs cover: those that they mount, and those of the databases that they connect to."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.changes import BackupInput
from pytest_k8sha.checks.restore.coverage.creation import awaiting_first_backup, is_recreated
from pytest_k8sha.checks.restore.coverage.jobs.backup_job import BackupJob
from pytest_k8sha.checks.restore.coverage.jobs.connections import is_object_store
from pytest_k8sha.checks.restore.coverage.jobs.data_flow import lost_on_the_way
from pytest_k8sha.checks.restore.coverage.jobs.inputs import change_since_success
from pytest_k8sha.checks.restore.coverage.obstacles import Obstacle, obstacle_of
from pytest_k8sha.checks.restore.coverage.recency import Recency, recency
from pytest_k8sha.clusters.dependencies.declared import declared_map
from pytest_k8sha.clusters.dependencies.graph import parts_of
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.models.backups.tools import THEN_BACK_UP, BackupTool, Coverage, State

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects

NAMED = re.compile(r"back-?up|dump|snapshot")
"""Matches names such as mysqldump or pgbackup. It identifies backup CronJobs if the plan lists none."""
DELETES = re.compile(r"delet|prun|clean|purg")
"""Matches names such as delete-old-backups. Such a job creates no backup, even when it succeeds."""
RESTORES = re.compile(r"restor|recover")
"""Matches names such as restore-backup. Such a job is suspended so that it never runs on a schedule."""
BACKUP_PROGRAM = re.compile(r"back-?up|backrest|barman|borg|kopia|litestream|medusa|restic|wal-?g")
"""Matches the names of containers and images that make backups."""
_MIRRORS = re.compile(r"mirror|off-?site|sync|replicat|upload|rclone")
"""Matches the names and images of jobs that may copy existing backups elsewhere."""
_CHECKS = re.compile(r"verif|check|test|monitor|report")
"""Matches names such as verify-backup. Such a job may create a backup first, or only read one."""
_SAVE_EVERYTHING = (
    "Have the job dump or copy all of the data, upload it with no filter other than compression or encryption, "
    f"and keep the upload; {THEN_BACK_UP}"
)
_HARMLESS_IN_SERVICE = ("*TrafficPolicy", "ipFamil*", "loadBalancer*", "sessionAffinity*", "type")


def _coverage(objects: ClusterObjects, claims: Sequence[Claim]) -> Iterator[Coverage]:
    all_cronjobs = objects.list("batch", "CronJob")
    cronjobs = [obj for obj in all_cronjobs if _makes_backups(obj) or _may_mirror(obj)]
    if not cronjobs:
        return

    by_namespace = grouped((claim.namespace, claim) for claim in claims)
    dependencies = declared_map(objects.cluster.snapshot)
    for cronjob in cronjobs:
        yield from _answers(objects, BackupJob(objects, cronjob, by_namespace, dependencies))


def _answers(objects: ClusterObjects, job: BackupJob) -> Iterator[Coverage]:
    result = _recency_of(objects, job.obj)
    if _makes_backups(job.obj):
        dumps = [
            _answer(claim, job, "connects to the workload") for claim in job.connections.dumped
        ]
        answers = [replace(answer, is_dump=True) for answer in dumps]
        answers += [_answer(claim, job, "mounts the claim") for claim in job.volumes.copied]
        possible = job.possible_sources
    else:
        answers = []
        possible = _mirrored(job) if job.settings.may_upload and not job.store.is_in_cluster else []

    if not job.obj["spec"].get("suspend") and not result.is_overdue:
        reason = f"{job.name} may back it up (its settings do not show what it copies)"
        answers += [Coverage(claim, State.UNKNOWN, reason) for claim in possible]

    remedy = f"read the events of {job.name} and the log of its last Job, and correct the cause; {THEN_BACK_UP}"
    doubt = ""
    if job.settings.has_hidden_steps and not job.connections.uploads:
        doubt = "The job's commands are not visible, so it may also upload them"

    for answer in answers:
        located = replace(answer, saved_by=job.name, store=job.store, doubt=doubt)
        dated = result.applied_to(located, remedy)
        obstacle = obstacle_of(objects, job, answer.claim) if dated.state <= State.UNKNOWN else None
        if not obstacle and dated.state is State.COVERED:
            obstacle = _omission(job, answer.claim)

        if obstacle:
            yield obstacle.applied_to(dated)
        elif dated.state is State.COVERED:
            yield _with_changes(objects, job, dated)
        else:
            yield dated


def _with_changes(objects: ClusterObjects, job: BackupJob, answer: Coverage) -> Coverage:
    claim = answer.claim
    if is_recreated(objects, claim.obj, job.obj, answer.last_success):
        return awaiting_first_backup(answer)

    # A Service with another selector leads to another database or store.
    edges = (*job.connections.dumped.get(claim, ()), *job.connections.uploads)
    called = {parts_of(edge.target) for edge in edges}
    services = [
        BackupInput(service, harmless=_HARMLESS_IN_SERVICE)
        for service in objects.list("", "Service")
        if ("Service", service["metadata"]["namespace"], name_of(service)) in called
    ]
    return replace(answer, outdated_by=change_since_success(objects, job.obj, services))


def _omission(job: BackupJob, claim: Claim) -> Obstacle | None:
    """Returns why a job that succeeds may not save the data of a claim."""
    if job.store.is_in_cluster and not (job.defect and job.defect.is_certain):
        return None  # a doubt must not hide that failure

    if job.defect:
        # A job that mounts the claim may copy its files next to a dump of the schema.
        may_copy_files = job.connections.dumped and claim in job.volumes.copied
        is_certain = job.defect.is_certain and not may_copy_files
        remedy = f"{job.defect.remedy}; {THEN_BACK_UP}"
        return Obstacle(job.defect.problem, remedy, is_certain=is_certain)
    if claim not in job.connections.dumped and job.volumes.lacks_files_of(claim):
        return Obstacle(
            "its volumeMounts or commands leave out files that the workload mounts",
            is_certain=False,
        )

    problem = lost_on_the_way(job, claim)
    return Obstacle(f"{problem}. {_SAVE_EVERYTHING}", is_certain=False) if problem else None


def _mirrored(job: BackupJob) -> list[Claim]:
    """Returns the claims with backups that a job may copy elsewhere."""
    servers = [claim for claim in job.possible_sources if is_object_store(claim)]
    return [*servers, *(claim for claim in job.volumes.copied if claim.workload is None)]


def _recency_of(objects: ClusterObjects, cronjob: Object) -> Recency:
    return recency(
        objects,
        cronjob["spec"]["schedule"],
        last_success=value_at(cronjob, "status.lastSuccessfulTime") or "",
        since=cronjob["metadata"]["creationTimestamp"],
    )


def _answer(claim: Claim, job: BackupJob, relation: str) -> Coverage:
    """Returns the answer for a claim that a backup CronJob has access to."""
    cronjob = job.obj
    name = job.name
    if cronjob["spec"].get("suspend"):
        remedy = f"set spec.suspend of {name} to false; {THEN_BACK_UP}"
        return Coverage(claim, State.INACTIVE, f"{name} is suspended", remedy, cronjob)
    if _CHECKS.search(name_of(cronjob)):
        return Coverage(claim, State.UNKNOWN, f"{name} {relation}, but may only check a backup")
    return Coverage(
        claim,
        State.COVERED,
        f"{name} {relation}",
        schedule=cronjob,
        reported_as=(cronjob, "backup-job-fails"),
    )


def _makes_backups(cronjob: Object) -> bool:
    name = name_of(cronjob)
    if DELETES.search(name) or RESTORES.search(name):
        return False

    containers = pod_spec_of(cronjob).get("containers") or []
    return bool(NAMED.search(name)) or any(map(is_backup_container, containers))


def _may_mirror(cronjob: Object) -> bool:
    programs = map(program_of, pod_spec_of(cronjob).get("containers") or ())
    return bool(_MIRRORS.search(" ".join([name_of(cronjob), *programs])))


def is_backup_container(container: Object) -> bool:
    return bool(BACKUP_PROGRAM.search(f"{container.get('name')} {program_of(container)}"))


CRONJOBS = BackupTool("CronJobs", _coverage)
