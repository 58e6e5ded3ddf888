"""Decides whether the last success of a backup CronJob is from before a change of its commands or addresses."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.flags import command_line
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.disaster_recovery.backup.coverage.objects import is_redacted

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.disaster_recovery.backup.coverage.objects import ClusterObjects

_ADDRESS_VARIABLE = re.compile(r"ENDPOINT|BUCKET|HOST|REPO(SITORY)?$")


def has_changed_since_success(objects: ClusterObjects, cronjob: Object) -> bool:
    """False if the Job of the last success no longer exists, or cannot be compared."""
    jobs = objects.shared(_successful_jobs).get(cronjob["metadata"].get("uid", ""), [])
    last = max(jobs, key=_completion_time, default=None)
    reported = value_at(cronjob, "status.lastSuccessfulTime") or ""
    if last is None or _completion_time(last) < reported:
        return False

    previous = _commands_and_addresses(last)
    current = _commands_and_addresses(cronjob)
    if is_redacted([previous, current]):
        return False

    # An admission webhook may have added containers or variables to the Job.
    return not current <= previous


def _successful_jobs(objects: ClusterObjects) -> dict[str, list[Object]]:
    """Returns the Jobs that have succeeded, by the UID of their owner."""
    try:
        jobs = objects.list("batch", "Job")
    except K8shaError:  # the CronJob's status still shows its last success
        return {}

    successful = filter(_completion_time, jobs)
    return grouped((owner_of(job)["uid"], job) for job in successful if owner_of(job))


def _completion_time(job: Object) -> str:
    """Empty unless the Job has succeeded."""
    return value_at(job, "status.completionTime") or ""


def _commands_and_addresses(obj: Object) -> set[tuple[str, ...]]:
    found: set[tuple[str, ...]] = set()
    for container in all_containers(pod_spec_of(obj)):
        found.add(tuple(command_line(container)))
        for variable in container.get("env") or ():
            if _ADDRESS_VARIABLE.search(variable["name"]):
                found.add((variable["name"], variable.get("value") or ""))
    return found
