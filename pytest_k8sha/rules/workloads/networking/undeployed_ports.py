"""Finds the named target ports of a Service that are only in a pod template, and that no rollout gives to a pod."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.ports import target_container, target_of
from pytest_k8sha.core.kubernetes.rollouts import is_manual, is_on_delete, partition_of
from pytest_k8sha.rules.workloads.state import is_metrics_port

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.rules.workloads.model import Inventory, Workload

CODE = "undeployed-target-port"


def undeployed_ports(inventory: Inventory, service: Object) -> Iterator[Finding]:
    """Yields a finding for each such port. It has no endpoints, because its name is looked up in the pods."""
    namespace = service["metadata"].get("namespace", "")
    selector = {"matchLabels": service["spec"]["selector"]}

    for port in service["spec"].get("ports") or ():
        if not isinstance(target_of(port), str):
            continue

        pods = inventory.indexes.pod_labels(namespace).select(selector)
        if any(target_container(port, pod.get("spec") or {}) for pod in pods):
            continue

        # Manifests have no pods, and neither has an application that is turned off.
        workloads = list(inventory.indexes.template_labels(namespace).select(selector))
        if not any(inventory.pods_of(workload) for workload in workloads):
            continue

        declaring = [workload for workload in workloads if target_container(port, workload.pod)]
        if declaring and not any(_gets_new_pods(inventory, workload) for workload in declaring):
            yield _report(service, port, min(declaring, key=str))


def _gets_new_pods(inventory: Inventory, workload: Workload) -> bool:
    """Whether a controller or an autoscaler will create a pod from the current template."""
    if not workload.replicas:
        return inventory.wanted(workload) > 0

    if is_on_delete(workload.obj):
        return len(inventory.pods_of(workload)) < workload.replicas
    return not is_manual(workload.obj) and partition_of(workload.obj) < workload.replicas


def _report(service: Object, port: Object, workload: Workload) -> Finding:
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

    name = target_of(port)
    seen = (
        f"no selected pod has a port named {name}, so port {port.get('port')} has no endpoints; the name is "
        f"in the template of {workload}, which {reason}"
    )

    # The clients of a headless Service connect to the pods without its ports.
    spec = service["spec"]
    is_extra_port = spec.get("clusterIP") == "None" and len(spec["ports"]) > 1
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

    # Operators use OnDelete and partitions to replace the pods in an order of their own.
    if workload.replicas and owner_of(workload.obj):
        return finding.as_inconclusive(f"{seen}; its operator may be about to replace the pods")
    return finding
