"""What decides the backups of a CronJob: its pod template, and the objects that its pod reads."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.restore.coverage.changes import BackupInput, change_since, data_inputs
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.models.workloads.pod_references import references

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.backups.objects import ClusterObjects

_POD_SPEC = "spec.jobTemplate.spec.template.spec"
_HARMLESS = (
    "activeDeadlineSeconds", "affinity", "imagePullSecrets", "preemptionPolicy", "priorityClassName", "resources",
    "restartPolicy", "schedulerName", "terminationGracePeriodSeconds", "tolerations", "topologySpreadConstraints",
    "*containers.*.imagePullPolicy", "*containers.*.resources", "*containers.*.terminationMessage*",
)  # fmt: skip


def change_since_success(
    objects: ClusterObjects, cronjob: Object, others: Sequence[BackupInput] = ()
) -> str:
    """Describes what has changed since the last successful Job started. Empty if nothing has."""
    reported = value_at(cronjob, "status.lastSuccessfulTime") or ""
    job = _job_of_success(objects, cronjob, reported)
    started = value_at(job, "status.startTime") or reported

    template = BackupInput(cronjob, _POD_SPEC, _HARMLESS, used=pod_spec_of(job) if job else None)
    inputs = [template, *_referenced(objects, cronjob), *others]
    return change_since(objects, cronjob, started, inputs)


def _referenced(objects: ClusterObjects, cronjob: Object) -> Iterator[BackupInput]:
    namespace = cronjob["metadata"]["namespace"]
    for reference in references(_all_required(pod_spec_of(cronjob))):
        if reference.kind in {"ConfigMap", "Secret"}:
            yield from data_inputs(
                objects, reference.kind, namespace, reference.name, reference.key
            )


def _all_required(value: Any) -> Any:
    """Returns a pod spec in which no reference is optional, because the pod also reads those."""
    if isinstance(value, list):
        return list(map(_all_required, value))
    if isinstance(value, dict):
        return {key: _all_required(below) for key, below in value.items() if key != "optional"}
    return value


def _job_of_success(objects: ClusterObjects, cronjob: Object, reported: str) -> Object | None:
    """Returns the Job of the last success, unless it was deleted."""
    jobs = objects.shared(_successful_jobs).get(cronjob["metadata"].get("uid", ""), [])
    last = max(jobs, key=_completion_time, default=None)
    return last if last and _completion_time(last) >= reported else None


def _successful_jobs(objects: ClusterObjects) -> dict[str, list[Object]]:
    """Returns the Jobs that have succeeded, by the UID of their owner."""
    try:
        jobs = objects.list("batch", "Job")
    except K8shaError:  # the CronJob still shows its last success and its last write
        return {}

    successful = filter(_completion_time, jobs)
    return grouped((owner_of(job)["uid"], job) for job in successful if owner_of(job))


def _completion_time(job: Object) -> str:
    """Empty unless the Job has succeeded."""
    return value_at(job, "status.completionTime") or ""
