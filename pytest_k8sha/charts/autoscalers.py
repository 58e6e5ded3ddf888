"""Scales workloads as their autoscalers would under load, and judges what an upgrade then does to their replicas."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.charts.steps import ReleaseStep, StepName
from pytest_k8sha.core.kubernetes.autoscalers import min_active_replicas, scale_target
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import value_at

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.charts.history import History
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.systems.helm.releases.objects import State
    from pytest_k8sha.systems.helm.releases.writes import Write

REMEDY = "Omit spec.replicas from the template when the autoscaler is enabled."
_ONCE = (
    "Removing spec.replicas is right, but Helm resets the replicas this one time. Tell users to upgrade at low load, "
    "and record that with `k8sha accept`."
)


def targets(state: State) -> dict[Key, Object]:
    """Returns the HorizontalPodAutoscaler of each workload that has one."""
    workloads = state.workloads()
    autoscalers = {}
    for key, autoscaler in state.of_release("HorizontalPodAutoscaler").items():
        reference = scale_target(autoscaler)
        target = Key("apps", reference.kind, key.namespace, reference.name)
        # An autoscaler leaves a workload without replicas alone.
        if value_at(workloads.get(target), "spec.replicas"):
            autoscalers[target] = autoscaler
    return autoscalers


def scale(cluster: Cluster, key: Key, workload: Object, autoscaler: Object) -> None:
    """Sets another number of replicas within the autoscaler's range. The real one has no metrics to act on."""
    current = workload["spec"]["replicas"]
    lowest = min_active_replicas(autoscaler)
    highest = autoscaler["spec"]["maxReplicas"]
    wanted = current + 1 if current < highest else current - 1
    replicas = min(max(wanted, lowest), highest)

    path = cluster.resource("apps/v1", key.kind).kind.path(key.namespace, key.name, "scale")
    # Server-side apply reports a conflict with this manager, as it does in production.
    query = {"fieldManager": "kube-controller-manager"}
    cluster.client.request("PATCH", path, query=query, body={"spec": {"replicas": replicas}})


def is_conflict(write: Write, state: State) -> bool:
    """Whether the API server refused a write only because the autoscaler manages the replicas."""
    causes = value_at(write.answer, "details.causes") or ()
    fields = {cause.get("field") for cause in causes}
    return write.status == 409 and fields == {".spec.replicas"} and write.key in targets(state)


def conflict(history: History, step: ReleaseStep, write: Write) -> Finding:
    text = f"the {step.name} is refused, because the chart sets spec.replicas, which the autoscaler has changed"
    return history.failed(write.key, text, "replicas-set", REMEDY)


def findings(history: History) -> Iterator[Finding]:
    """Yields the autoscaled workloads whose replicas an upgrade resets, or for which it is refused."""
    for step in history.steps:
        if step.name not in {StepName.UPGRADE, StepName.REPEAT}:
            continue

        autoscaled = targets(step.before)
        for write in step.operation.writes:
            if is_conflict(write, step.before):
                yield conflict(history, step, write)
            elif write.is_stored and write.key in autoscaled and write.key not in step.replaced:
                yield from _reset(history, step, write, Key.of(autoscaled[write.key]))


def _reset(history: History, step: ReleaseStep, write: Write, autoscaler: Key) -> Iterator[Finding]:
    old = step.before.objects[write.key]["spec"]["replicas"]
    new = write.answer["spec"]["replicas"]  # the autoscaler may since have corrected the object
    is_still_autoscaled = autoscaler in step.after.objects or write.key in targets(step.after)
    if new == old or not is_still_autoscaled:
        return

    text = f"the {step.name} resets it from the autoscaler's {old} replicas to {new}"
    sent = value_at(write.sent, "spec") or {}
    if sent.get("replicas") is not None:
        yield history.failed(
            write.key, f"{text}, because the chart sets spec.replicas", "replicas-set"
        )
    elif new < old and new == 1:  # the default; the autoscaler may also have applied its new range
        text += ", because the chart no longer sets spec.replicas"
        yield history.failed(write.key, text, "replicas-removed", _ONCE)
