"""What the result lists about a release without failing: its steps, restarts, and what an uninstall removes."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.charts import deletions, differences, refusals, repetition
from pytest_k8sha.charts.steps import ReleaseStep, StepName
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import is_being_deleted
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.rollouts import is_manual
from pytest_k8sha.core.text import listed
from pytest_k8sha.systems.helm.releases.objects import CLAIM, DEFINITION, hook_events

if TYPE_CHECKING:
    from pytest_k8sha.charts.history import History

SIMULATED = (
    "No program and no migration ran: the nodes are simulated. On kind, the pods really run."
)


def title(history: History) -> str:
    case = history.case
    versions = f"{case.old.chart} to {case.new.chart}" if case.old else str(case.new.chart)
    return f"{case}, {versions}, Helm {history.helm_version}"


def result_of(step: ReleaseStep) -> str:
    if not step.succeeded:
        return "failed"
    return "pods not ready" if step.not_ready else "completed"


def notes(history: History) -> Iterator[str]:
    if history.case.old is None:
        yield f"No upgrade or rollback was tested: {history.case.why_no_old}."
    elif history.why_not_upgraded:
        yield f"The effects of the upgrade were not checked, because {history.why_not_upgraded}."

    for step in history.completed(StepName.UPGRADE):
        yield from _of_upgrade(history, step)

    for step in history.completed(StepName.REPEAT):
        changed = differences.changed_data(step, "ConfigMap")
        if changed:
            yield f"The repeated upgrade changes {history.names(changed)}."

    rollback = history.step(StepName.ROLLBACK)
    if rollback and refusals.has_only_replica_conflicts(rollback):
        yield "The rollback is refused, because the old version sets the replicas of an autoscaled workload."

    if history.observations:
        from pytest_k8sha.charts.real_pods import notes as real_pods

        yield from real_pods.notes(history)

    for step in history.completed(StepName.UNINSTALL):
        yield from _of_uninstall(history, step)

    selectors = {labels for step in history.steps for labels in step.added_nodes.values()}
    for labels in sorted(selectors):
        yield f"Simulated nodes were added for the pods that select {labels}."

    yield from _of_templates(history)
    if history.placeholders:
        kinds = listed(sorted(set(history.placeholders)))
        yield f"Not validated, because the cluster lacks the CRD: {kinds}. To add it, use --apply."


def _of_upgrade(history: History, step: ReleaseStep) -> Iterator[str]:
    if step.replaced:
        yield f"The upgrade succeeds only after deleting {history.names(step.replaced)}. No rollback was tested."
    if step.adopted:
        yield f"The upgrade succeeds only after adding {history.names(step.adopted)} to the release."

    templates = differences.changed_templates(step)
    manual = [key for key in templates if is_manual(step.after.objects[key])]
    restarted = [key for key in templates if key not in manual]
    if len(restarted) == 1:
        change = history.mask(listed(templates[restarted[0]], 1))
        yield f"The upgrade restarts {history.names(restarted)} ({change})."
    elif restarted:
        yield f"The upgrade restarts {history.names(restarted)}."
    if manual:
        yield f"The new pods of {history.names(manual)} were not tried: updates are paused or use OnDelete."

    serving = step.before.workloads("CronJob") | step.before.of_release("Service", "Ingress")
    removed = [
        key for key in deletions.deleted(step) if key in serving and key not in step.replaced
    ]
    if removed:
        yield f"The upgrade deletes {history.names(removed)}."


def _of_uninstall(history: History, step: ReleaseStep) -> Iterator[str]:
    deleted = deletions.deleted(step)
    with_data = [key for key in deleted if key.kind in {CLAIM, DEFINITION, "Namespace"}]
    if with_data:
        yield f"The uninstall deletes data: {history.names(with_data)}."

    left = []
    for key, obj in step.after.objects.items():
        is_of_release = key in step.after.written or key.kind == CLAIM
        is_leaving = is_being_deleted(obj) or owner_of(obj)
        if is_of_release and not is_leaving and not hook_events(obj):
            left.append(key)
    if left:
        yield f"The uninstall leaves {history.names(left)}."


def _of_templates(history: History) -> Iterator[str]:
    if history.new.error and history.completed(StepName.REPEAT):
        yield f"The chart cannot be rendered without a cluster, as Argo CD does it. {history.new.error}"

    differing = repetition.rendered_differently(history)
    if differing:
        yield (
            f"Two renderings of the chart differ in {history.names(differing)}. Argo CD has no lookup, and "
            "would apply that difference."
        )

    hooks = [Key.of(obj) for obj in history.new.templates() if refusals.survives_interruption(obj)]
    if hooks and not history.step(StepName.RETRY):
        yield (
            f"The deletion policy of the hook {history.names(hooks)} lacks before-hook-creation. After an "
            "interrupted upgrade, Helm 3 can refuse the next one."
        )
