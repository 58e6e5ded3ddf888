"""The pod templates of Jobs and CronJobs, whose pods exist only now and then."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.conditions import finished_condition
from pytest_k8sha.core.kubernetes.label_index import LabelIndex
from pytest_k8sha.core.kubernetes.objects import annotations_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_templates import template_of
from pytest_k8sha.models.workloads.workload import Workload

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory

_KINDS = ("CronJob", "Job")


def job_templates(inventory: Inventory, namespace: str) -> LabelIndex[Workload]:
    """Returns the Jobs and CronJobs of a namespace that will have pods, by the labels of those pods."""
    return LabelIndex((job.labels, job) for job in _jobs(inventory, namespace))


def can_list_jobs(inventory: Inventory) -> bool:
    """Whether `job_templates` sees all Jobs and CronJobs."""
    lists = [inventory.indexes.objects_by_name("batch", kind, "") for kind in _KINDS]
    return None not in lists


def _jobs(inventory: Inventory, namespace: str) -> Iterator[Workload]:
    for kind in _KINDS:
        by_name = inventory.indexes.objects_by_name("batch", kind, namespace) or {}
        for _, obj in sorted(by_name.items()):
            template = template_of(obj)
            if template and _will_run(obj):
                yield Workload(obj, template)


def _will_run(job: Object) -> bool:
    if value_at(job, "spec.suspend") or owner_of(job).get("kind") == "CronJob":
        return False

    hooks = [value for key, value in annotations_of(job).items() if key.endswith("/hook")]
    if hooks:  # it runs again with each release, unless it is only for a time without traffic
        events = {event.strip() for event in hooks[0].split(",")}
        return not events <= {"pre-install", "post-install", "pre-delete", "post-delete"}

    return finished_condition(job) is None
