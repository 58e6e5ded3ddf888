"""Finds the labels and target ports of a Service that are only in a pod template which is not being rolled out."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.endpoints import is_headless
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.ports import declared_numbers, target_container, target_of
from pytest_k8sha.core.kubernetes.rollouts import is_manual, is_on_delete, partition_of
from pytest_k8sha.core.kubernetes.selectors import text
from pytest_k8sha.models.workloads.state import is_metrics_port

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory, Workload

CODE = "undeployed-target-port"


def undeployed_ports(inventory: Inventory, service: Object) -> Iterator[Finding]:
    """Yields a finding for such a selector, or else for each such port."""
    namespace = service["metadata"].get("namespace", "")
    selector = {"matchLabels": service["spec"]["selector"]}
    selected_pods = partial(inventory.indexes.pod_labels(namespace).select, selector)
    selected_workloads = partial(inventory.indexes.template_labels(namespace).select, selector)

    # Manifests have no pods, and neither has an application that is turned off.
    if not inventory.indexes.pods[namespace] or not any(
        map(inventory.pods_of, selected_workloads())
    ):
        return

    if not any(selected_pods()):
        workloads = list(selected_workloads())
        running = [workload for workload in workloads if workload.replicas]
        if running and not any(_gets_new_pods(inventory, workload) for workload in workloads):
            yield _report_selector(service, min(running, key=str))
        return

    for port in service["spec"].get("ports") or ():
        if any(_may_serve(pod.get("spec") or {}, port) for pod in selected_pods()):
            continue

        declaring = [workload for workload in selected_workloads() if _declares(workload.pod, port)]
        if declaring and not any(_gets_new_pods(inventory, workload) for workload in declaring):
            report = _report_name if isinstance(target_of(port), str) else _report_number
            yield report(service, port, min(declaring, key=str))


def _declares(pod: Object, port: Object) -> bool:
    target = target_of(port)
    if isinstance(target, str):
        return bool(target_container(port, pod))
    return target in declared_numbers(long_running(pod))


def _may_serve(pod: Object, port: Object) -> bool:
    """A name is looked up in the pod. A pod that declares no port at all may listen on any number."""
    is_number = isinstance(target_of(port), int)
    return _declares(pod, port) or (is_number and not declared_numbers(long_running(pod)))


def _gets_new_pods(inventory: Inventory, workload: Workload) -> bool:
    """Whether a controller or an autoscaler will create a pod from the current template."""
    if not workload.replicas:
        return inventory.wanted(workload) > 0

    if is_on_delete(workload.obj):
        return len(inventory.pods_of(workload)) < workload.replicas
    return not is_manual(workload.obj) and partition_of(workload.obj) < workload.replicas


def _blocked_rollout(workload: Workload) -> tuple[str, str]:
    """Returns why no pod gets the template of a workload, and the step that changes this."""
    if not workload.replicas:
        reason = "is scaled to zero"
        step = f"scale up {workload}"
    elif is_on_delete(workload.obj):
        reason = "has the OnDelete strategy"
        step = f"delete the pods of {workload} one at a time, and wait until each is ready again"
    elif is_manual(workload.obj):
        reason = "is paused"
        step = f"resume the rollout of {workload}"
    else:
        reason = "has a partition that keeps all its pods"
        step = f"lower spec.updateStrategy.rollingUpdate.partition of {workload}"
    return reason, step


def _report_selector(service: Object, workload: Workload) -> Finding:
    reason, step = _blocked_rollout(workload)
    selector = text(service["spec"]["selector"])
    finding = Finding.failed(
        service,
        f"{selector} matches no pod, only the template of {workload}, which {reason}",
        rule="a selector matches at least one pod",
        remedy=f"if that template is ready for use, {step}; otherwise set spec.selector to labels of the running pods",
        related=[workload],
        field="spec.selector",
        code="selects-no-pod",
    )
    return _unless_operator_replaces_pods(finding, workload)


def _report_number(service: Object, port: Object, workload: Workload) -> Finding:
    reason, _ = _blocked_rollout(workload)
    return Finding.inconclusive(
        service,
        f"its pods may not listen on target port {target_of(port)}: they declare other ports, and this one is "
        f"only in the template of {workload}, which {reason}",
    )


def _report_name(service: Object, port: Object, workload: Workload) -> Finding:
    reason, step = _blocked_rollout(workload)
    name = target_of(port)
    seen = (
        f"no selected pod has a port named {name}, so port {port.get('port')} has no endpoints; the name is "
        f"in the template of {workload}, which {reason}"
    )

    # The clients of a headless Service connect to the pods without its ports.
    spec = service["spec"]
    is_extra_port = is_headless(service) and len(spec["ports"]) > 1
    finding = Finding.failed(
        service,
        seen,
        rule="each named targetPort exists in a selected pod",
        remedy=f"if that template is ready for use, {step}; otherwise set targetPort to a port of the running pods",
        related=[workload],
        field="spec.ports",
        code=f"{CODE}:{name}",
        suggestion=is_metrics_port(port) or is_extra_port,
    )
    return _unless_operator_replaces_pods(finding, workload)


def _unless_operator_replaces_pods(finding: Finding, workload: Workload) -> Finding:
    """Operators use OnDelete and partitions to replace the pods in an order of their own."""
    if workload.replicas and owner_of(workload.obj):
        return finding.as_inconclusive(
            f"{finding.seen}; its operator may be about to replace the pods"
        )
    return finding
