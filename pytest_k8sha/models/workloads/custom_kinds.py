"""Custom resources that users write in place of a Deployment, and whose updates the rules can evaluate."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from functools import cache
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.owners import TEMPLATE_HASH
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.workload import Workload

_CONTROLLER_LABELS = (
    "statefulset.kubernetes.io/pod-name",
    "apps.kubernetes.io/pod-index",
    "controller-revision-hash",
)
_JOB_LABELS = ("batch.kubernetes.io/job-name", "job-name")


@dataclass(frozen=True, kw_only=True)
class WorkloadKind:
    """A kind whose controller replaces pods as a Deployment does. Other owners of pods need no entry.

    For example::

        def check_paused(workload):
            if workload.spec.get("paused"):
                return Finding.failed(workload, "it is paused", code="rollout-paused")
            return Finding.passed(workload)

        release = WorkloadKind(
            api_version="apps.example.com/v1",
            kind="Release",
            revision_label="apps.example.com/revision",
            add_workloads=add_releases,
            update_parameters=lambda workload: ("spec.update", workload.spec.get("update", {})),
            check_paused=check_paused,
            idle_services=lambda workload: (),
        )
        WorkloadOperator(workload_kinds=(release,))
    """

    api_version: str
    kind: str
    revision_label: str
    """The label that distinguishes old from new pods during an update."""
    add_workloads: Callable[[list[Workload], Iterable[Object]], list[Workload]]
    """Returns the given workloads with those for the objects of this kind, which may replace some of them."""
    update_parameters: Callable[[Workload], tuple[str, Object]]
    """Returns the path of the fields maxUnavailable and maxSurge, and their effective values."""
    check_paused: Callable[[Workload], Finding]
    """Evaluates whether a workload is paused between two versions."""
    idle_services: Callable[[Workload], Collection[str]]
    """Returns the names of the Services that select ``revision_label``, and may have no pods between releases."""


WORKLOAD_KINDS: ExtensionPoint[WorkloadKind] = ExtensionPoint(
    "WorkloadOperator.workload_kinds", WorkloadKind
)


@cache
def by_group_and_kind() -> Mapping[tuple[str, str], WorkloadKind]:
    return {
        (custom.api_version.partition("/")[0], custom.kind): custom for custom in WORKLOAD_KINDS
    }


def of(workload: Workload) -> WorkloadKind | None:
    """Returns the registered kind of a workload; None for any other kind."""
    return by_group_and_kind().get((workload.group, workload.kind))


@cache
def revision_labels() -> Mapping[str, str]:
    """Returns the label that distinguishes old from new pods, for the kinds that run both during a rolling update."""
    return {"Deployment": TEMPLATE_HASH} | {
        custom.kind: custom.revision_label for custom in WORKLOAD_KINDS
    }


@cache
def controller_labels() -> frozenset[str]:
    """Returns the labels that workload controllers add to their pods."""
    return frozenset([*_CONTROLLER_LABELS, *_JOB_LABELS, *revision_labels().values()])
