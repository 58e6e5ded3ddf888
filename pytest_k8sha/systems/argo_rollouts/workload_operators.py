"""Argo Rollouts as workloads."""

from __future__ import annotations

from collections.abc import Iterable

from pytest_k8sha.core import commands
from pytest_k8sha.core.durations import DAY
from pytest_k8sha.extension import Finding, Object, WorkloadKind, WorkloadOperator, value_at
from pytest_k8sha.models.workloads.objects import age
from pytest_k8sha.models.workloads.workload import Workload

GROUP = "argoproj.io"
KIND = "Rollout"
HASH = "rollouts-pod-template-hash"
"""The label of a revision's pods, which the controller also adds to the selectors of the Rollout's Services."""

LONG_PAUSE = DAY
"""Seconds for which an Argo Rollout may wait at a step."""


def with_rollouts(workloads: list[Workload], rollouts: Iterable[Object]) -> list[Workload]:
    """The workloads and the Rollouts. A Rollout with a ``workloadRef`` replaces the workload that holds its template;
    it is left out if that workload is missing."""
    by_name = {str(workload): workload for workload in workloads}
    added = []
    for obj in rollouts:
        reference = value_at(obj, "spec.workloadRef")
        if isinstance(reference, dict):
            source = f"{reference.get('kind')} {obj['metadata'].get('namespace', '')}/{reference.get('name')}"
            if source in by_name:
                added.append(
                    Workload(
                        obj,
                        template=by_name[source].spec.get("template") or {},
                        template_source=source,
                    )
                )
        elif value_at(obj, "spec.template.spec.containers"):
            added.append(Workload(obj))

    replaced = {workload.template_source for workload in added}
    return [workload for workload in workloads if str(workload) not in replaced] + added


def idle_services(workload: Workload) -> set[str]:
    """The names of a Rollout's Services that may have no pods between releases."""
    paths = ("spec.strategy.canary.canaryService", "spec.strategy.blueGreen.previewService")
    return {name for path in paths if (name := value_at(workload.obj, path))}


def update_parameters(workload: Workload) -> tuple[str, Object]:
    """The path of a Rollout's maxUnavailable and maxSurge, and their effective values. A blue-green update, and a
    canary behind a traffic router, keep the old pods until the new ones are ready."""
    if value_at(workload.obj, "spec.strategy.blueGreen") is not None:
        return "spec.strategy.blueGreen", {"maxUnavailable": 0}
    if value_at(workload.obj, "spec.strategy.canary.trafficRouting"):
        return "spec.strategy.canary", {"maxUnavailable": 0}

    values = {
        name: value_at(workload.obj, f"spec.strategy.canary.{name}")
        for name in ("maxUnavailable", "maxSurge")
    }
    return "spec.strategy.canary", {
        name: value for name, value in values.items() if isinstance(value, int | str)
    }


def _check_paused(workload: Workload) -> Finding:
    """Checks that a Rollout is not left paused between two versions.

    A Rollout also pauses at the steps of its strategy, which is a finding only after `LONG_PAUSE`.
    """
    status = workload.obj.get("status") or {}
    pauses = [age(pause["startTime"]) for pause in status.get("pauseConditions") or []]
    is_behind = (status.get("updatedReplicas") or 0) < workload.replicas
    is_updating = status.get("currentPodHash") != status.get("stableRS") or is_behind
    paused = is_updating and (
        bool(workload.spec.get("paused")) or max(pauses, default=0) > LONG_PAUSE
    )
    if pauses and not paused:
        return Finding.skipped(workload, "it is waiting at a step of its strategy")

    return Finding.that(
        not paused,
        workload,
        "it is paused between two versions" if paused else "it is not paused between two versions",
        rule="a rollout that has started runs to completion",
        remedy=f"review the new version; then promote or abort it: "
        f"`{commands.command('kubectl argo rollouts -n {} promote {}', workload.namespace, workload.name)}`",
        field="spec.paused",
        code="rollout-paused",
    )


_ROLLOUT = WorkloadKind(
    api_version=f"{GROUP}/v1alpha1",
    kind=KIND,
    revision_label=HASH,
    add_workloads=with_rollouts,
    update_parameters=update_parameters,
    check_paused=_check_paused,
    idle_services=idle_services,
)
WORKLOAD_OPERATORS = [WorkloadOperator(workload_kinds=(_ROLLOUT,))]
