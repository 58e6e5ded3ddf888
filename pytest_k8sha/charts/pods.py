"""Judges whether the pods of a release run after each step, and could be replaced."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.charts import permissions
from pytest_k8sha.charts.steps import ReleaseStep, StepName
from pytest_k8sha.clusters.providers.twin.resources import BUILT_IN_GROUPS
from pytest_k8sha.core.kubernetes.endpoints import serving_pods
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.pod_templates import built_in_template
from pytest_k8sha.core.kubernetes.ports import target_port_number
from pytest_k8sha.models.workloads.pod_references import CLUSTER_SCOPED, Reference, references

if TYPE_CHECKING:
    from pytest_k8sha.charts.history import History
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.systems.helm.releases.objects import State
    from pytest_k8sha.systems.helm.releases.pod_failures import PodFailure

STEPS = (StepName.UPGRADE, StepName.REPEAT, StepName.ROLLBACK, StepName.NEW_INSTALL)

_GROUPS = {"PriorityClass": "scheduling.k8s.io", "RuntimeClass": "node.k8s.io"}
_MATCH_PODS = (
    "Make the selector and the targetPort match the labels and the port names of the pod template."
)
_CREATE_IT = (
    "Add it to the chart, or correct the reference. If users must create it, pass it with --apply."
)


def key_of(reference: Reference, namespace: str) -> Key:
    namespace = "" if reference.kind in CLUSTER_SCOPED else namespace
    return Key(_GROUPS.get(reference.kind, ""), reference.kind, namespace, reference.name)


def required_objects(state: State) -> Iterator[tuple[Key, Reference]]:
    """Yields each workload and CronJob of the release with each object that its next pod needs."""
    for key, workload in state.workloads("CronJob").items():
        for reference in references(built_in_template(workload)["spec"]):
            yield key, reference


def deleted_while_used(step: ReleaseStep) -> Iterator[tuple[Key, Key]]:
    """Yields each workload with each object that it still needs, and that the step has deleted."""
    for workload, reference in required_objects(step.after):
        needed = key_of(reference, workload.namespace)
        if needed in step.before.objects and needed not in step.after.objects:
            yield workload, needed


def of_failure(
    history: History, failure: PodFailure, context: str, code: str, remedy: str
) -> Finding:
    log = " ".join(failure.log)
    text = history.mask(f"{failure.text}; {log}" if log else failure.text)
    if failure.depends_on_cluster:
        return history.inconclusive(failure.key, f"{context}: {text}; remedy: {remedy}", code)
    return history.failed(failure.key, f"{context}: {text}", code, remedy)


def findings(history: History) -> Iterator[Finding]:
    for step in history.completed(*STEPS):
        deleted = dict(deleted_while_used(step))

        # The workload may be ready, if its pods were created just before the deletion.
        for workload, needed in deleted.items():
            text = f"after the {step.name}, {history.names([workload])} cannot start new pods without it"
            yield history.failed(needed, text, "used-object-deleted")

        for failure in step.not_ready:
            if failure.key not in deleted:
                context = f"it is not ready after the {step.name}"
                yield of_failure(history, failure, context, failure.code, failure.remedy)

        if step.name is StepName.UPGRADE:
            yield from _new_node_labels(history, step)

        yield from _missing_objects(history, step)
        if step.name is not StepName.NEW_INSTALL and not step.not_ready:
            yield from _services(history, step)


def _new_node_labels(history: History, step: ReleaseStep) -> Iterator[Finding]:
    """Yields the workloads that fit none of the nodes on which the old version runs."""
    for key, labels in step.added_nodes.items():
        # A new DaemonSet without nodes has no pods that could be pending.
        if key.kind == "DaemonSet" and key not in step.before.objects:
            continue

        text = (
            f"after the upgrade its pods need nodes with {labels}, which the old version does not need; remedy: "
            "correct the selector, or if your users have such nodes, record that with `k8sha accept`"
        )
        yield history.inconclusive(key, text, "new-node-labels")


def _missing_objects(history: History, step: ReleaseStep) -> Iterator[Finding]:
    """Yields what pods lack that have not shown it: simulated ones, those of CronJobs, and those that keep running."""
    reported = {failure.key for failure in step.not_ready}
    deleted = {needed for _, needed in deleted_while_used(step)}
    lacked_before = {reference for _, reference, _ in _unsatisfied(history.steps[0].after)}

    for workload, reference, problem in _unsatisfied(step.after):
        needed = key_of(reference, workload.namespace)
        if workload in reported or needed in deleted:
            continue

        text = f"its pods need {reference.kind} {reference.name}, which {problem}"
        had_it = not reference.problem(step.before.objects.get(needed))
        if history.is_simulated and not had_it and _may_be_created(history, step, reference):
            yield history.skipped(workload, f"{text}. A program of the release may create it")
        elif reference in lacked_before and needed not in step.after.objects:
            yield history.skipped(
                workload, f"{text}. If users must create it, pass it with --apply"
            )
        else:
            code = f"missing-object:{reference.kind}/{reference.name}"
            yield history.failed(workload, f"after the {step.name}, {text}", code, _CREATE_IT)


def _unsatisfied(state: State) -> Iterator[tuple[Key, Reference, str]]:
    for workload, reference in required_objects(state):
        if reference.kind in {"Secret", "ConfigMap", "ServiceAccount", "PersistentVolumeClaim"}:
            problem = reference.problem(state.objects.get(key_of(reference, workload.namespace)))
            if problem:
                yield workload, reference, problem


def _may_be_created(history: History, step: ReleaseStep, reference: Reference) -> bool:
    """Whether a hook, the release's operator, or that of a custom resource such as a Certificate, may write it."""
    for key, obj in step.after.objects.items():
        is_custom = key.group not in BUILT_IN_GROUPS and key.group != "monitoring.coreos.com"
        if is_custom and (reference.name.startswith(key.name) or reference.name in str(obj)):
            return True

    resource = f"{reference.kind.lower()}s"
    return permissions.grants(history, resource, {"create", "update", "patch"})


def _services(history: History, step: ReleaseStep) -> Iterator[Finding]:
    """Yields the Services with a port that had endpoints before the step, and has none after it."""
    for key, service in step.after.of_release("Service").items():
        old = step.before.objects.get(key)
        if key.group or not old or not service["spec"].get("selector"):
            continue

        declared = {port["port"] for port in service["spec"].get("ports") or ()}
        lost = (_served_ports(old, step.before) & declared) - _served_ports(service, step.after)
        if lost:
            numbers = ", ".join(map(str, sorted(lost)))
            text = f"after the {step.name}, no ready pod matches its selector and the target of port {numbers}"
            yield history.failed(key, text, "endpoints-lost", _MATCH_PODS)


def _served_ports(service: Object, state: State) -> set[int]:
    """Returns the ports of a Service that lead to a ready pod."""
    served = set()
    for pod in serving_pods(service, state.all("Pod").values()):
        for port in service["spec"].get("ports") or ():
            if target_port_number(port, pod["spec"]):
                served.add(port["port"])
    return served
