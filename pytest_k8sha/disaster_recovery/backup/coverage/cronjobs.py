"""The claims that backup CronJobs cover: those that they mount, and those of the databases that they connect to."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.declared import declared_map
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.disaster_recovery.backup.coverage.claims import Content, claim_volumes
from pytest_k8sha.disaster_recovery.backup.coverage.recency import Recency, recency
from pytest_k8sha.disaster_recovery.backup.coverage.tools import BackupTool, Coverage, State

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.disaster_recovery.backup.coverage.claims import Claim
    from pytest_k8sha.disaster_recovery.backup.coverage.objects import ClusterObjects

NAMED = re.compile(r"back-?up|dump|snapshot")
"""Matches names such as mysqldump or pgbackup. It identifies backup CronJobs if the plan lists none."""
DELETES = re.compile(r"delet|prun|clean|purg")
"""Matches names such as delete-old-backups. Such a job creates no backup, even when it succeeds."""
RESTORES = re.compile(r"restor|recover")
"""Matches names such as restore-backup. Such a job is suspended so that it never runs on a schedule."""
BACKUP_PROGRAM = re.compile(r"back-?up|backrest|barman|borg|kopia|litestream|medusa|restic|wal-?g")
"""Matches the names of containers and images that make backups."""
_OBJECT_STORE = re.compile(r"\bminio\b")
"""Matches the object stores that otherwise count as databases."""
_CHECKS = re.compile(r"verif|check|test|monitor|report")
"""Matches names such as verify-backup. Such a job may create a backup first, or only read one."""


def _coverage(objects: ClusterObjects, claims: Sequence[Claim]) -> Iterator[Coverage]:
    cronjobs = [job for job in objects.list("batch", "CronJob") if _makes_backups(job)]
    if not cronjobs:
        return

    by_namespace = grouped((claim.namespace, claim) for claim in claims)
    by_workload = grouped((str(claim.workload.ref), claim) for claim in claims if claim.workload)
    dependencies = declared_map(objects.cluster.snapshot)
    targets = grouped((edge.caller, edge.target) for edge in dependencies.edges)

    for cronjob in cronjobs:
        namespace = cronjob["metadata"]["namespace"]
        name = f"CronJob {namespace}/{name_of(cronjob)}"
        neighbours = by_namespace.get(namespace, [])

        mounted_names = claim_volumes(pod_spec_of(cronjob))
        mounted = [claim for claim in neighbours if claim.name in mounted_names]
        called = []
        for target in targets.get(name, []):
            for workload in dependencies.backends.get(target, []):
                called += by_workload.get(workload, [])

        dumped = [claim for claim in called if not _stores_files(claim)]
        answers = [_answer(claim, cronjob, name, "mounts the claim") for claim in mounted]
        answers += [_answer(claim, cronjob, name, "connects to the workload") for claim in dumped]

        result = _recency_of(objects, cronjob)
        remedy = f"read the events of {name} and the log of its last Job, and correct the cause"
        for answer in answers:
            yield result.applied_to(answer, remedy)

        if cronjob["spec"].get("suspend") or result.is_overdue:
            continue

        # A server of files may be the source of the backup, or its destination.
        candidates = [claim for claim in called if _stores_files(claim)]
        # The address may be in a Secret, or the job may use `kubectl exec`. A claim of its own is its destination.
        if not dumped and not any(claim.workload for claim in mounted):
            candidates += neighbours
        for claim in candidates:
            reason = f"{name} may back it up, but its settings do not show what it copies"
            yield Coverage(claim, State.UNKNOWN, reason)


def _recency_of(objects: ClusterObjects, cronjob: Object) -> Recency:
    return recency(
        objects,
        cronjob["spec"]["schedule"],
        last_success=value_at(cronjob, "status.lastSuccessfulTime") or "",
        since=cronjob["metadata"]["creationTimestamp"],
    )


def _stores_files(claim: Claim) -> bool:
    """Whether a claim belongs to a file server or an object store, to which a backup job may upload its result."""
    containers = claim.workload.default_containers if claim.workload else []
    is_object_store = any(_OBJECT_STORE.search(program_of(c)) for c in containers)
    return is_object_store or claim.content is Content.FILES


def _answer(claim: Claim, cronjob: Object, name: str, relation: str) -> Coverage:
    """Returns the answer for a claim that a backup CronJob has access to."""
    if cronjob["spec"].get("suspend"):
        remedy = f"set spec.suspend of {name} to false"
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


def is_backup_container(container: Object) -> bool:
    return bool(BACKUP_PROGRAM.search(f"{container.get('name')} {program_of(container)}"))


CRONJOBS = BackupTool("CronJobs", _coverage)
