"""Predicts the pods that the standby would add, and applies the rules that need no control plane."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.restarts import required_objects
from pytest_k8sha.checks.availability.restarts.placement import DEFAULT_SCHEDULERS
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes import default_classes
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.versions import server_minor
from pytest_k8sha.models.restarts import kubelet, next_pods
from pytest_k8sha.models.restarts.admission import Admission
from pytest_k8sha.models.restarts.next_pods import NextPod
from pytest_k8sha.models.workloads import scale_to_zero
from pytest_k8sha.whatif.replicas import Replica
from pytest_k8sha.whatif.standby import containers
from pytest_k8sha.whatif.standby.claims import NewClaims
from pytest_k8sha.whatif.standby.model import ClusterView, ScaleUp

if TYPE_CHECKING:
    from pytest_k8sha.checks.failover.standbys import WorkloadPair
    from pytest_k8sha.whatif.replicas import Source


def predict(
    pairs: Iterable[WorkloadPair], primary: ClusterView, standby: ClusterView, source: Source
) -> list[ScaleUp]:
    """Returns the new pods of each pair. ``source`` has the redacted objects of the standby."""
    pods = {str(pod.workload): pod for pod in _next_pods(source)}
    claims = NewClaims(source, primary)

    scale_ups = []
    for pair in pairs:
        pod = pods.get(str(pair.standby))
        scale_up = ScaleUp(pair, pod or NextPod(pair.standby, {"spec": {}}, None, [], []))
        scale_ups.append(scale_up)
        if pod is None:
            scale_up.mark_unknown("its pod template is not known")
            continue

        _check_autoscaler(scale_up, standby)
        for difference in containers.differences(pair, primary, standby):
            scale_up.mark_unknown(difference)
        if not all(map(is_ready, pod.pods)):
            scale_up.mark_unknown("it already has a pod that is not ready")
        if len(pod.pods) >= scale_up.size:
            continue

        try:
            _check_references(scale_up, primary, standby, source)
        except Inconclusive as error:
            scale_up.mark_unknown(str(error))
        _add_pods(scale_up, claims, source)
    return scale_ups


def _next_pods(source: Source) -> Iterator[NextPod]:
    """Yields the next pod of each workload, also of those at 0 replicas."""
    workloads = [replace(workload, count=1) for workload in source.inventory.workloads]
    limits = source.snapshot["limitranges"]
    inventory = replace(source.inventory, workloads=workloads, limits=limits)

    for pod in next_pods.predict(inventory, lambda _: False):
        if not isinstance(pod, NextPod):
            continue

        name = pod.template["spec"].get("runtimeClassName", "")
        runtime_class = source.find("runtimeclasses.node.k8s.io", name)
        if runtime_class:
            fields = default_classes.runtime_class_fields(runtime_class, pod.spec)
            yield replace(pod, class_fields=fields)
        else:
            yield pod


def _check_autoscaler(scale_up: ScaleUp, standby: ClusterView) -> None:
    autoscaler = standby.inventory.indexes.autoscaler_of(scale_up.pair.standby)
    maximum = value_at(autoscaler, "spec.maxReplicas")
    needed = scale_up.pair.primary.replicas
    if not autoscaler or not maximum or maximum >= needed:
        return

    name = scale_to_zero.source_of(autoscaler) or f"HorizontalPodAutoscaler {name_of(autoscaler)}"
    scale_up.fail(
        "autoscaler-maximum",
        f"{name} allows only {maximum} of the {needed} replicas",
        f"raise the maximum of {name} to at least {needed}",
    )


def _check_references(
    scale_up: ScaleUp, primary: ClusterView, standby: ClusterView, source: Source
) -> None:
    """Applies the rules of AVL-STA-001 to AVL-STA-003."""
    pod = scale_up.pod
    for rule in (required_objects.objects, required_objects.secrets):
        for finding in rule(standby.lookup, pod):
            if finding.code.startswith(("missing-object", "missing-key")):
                scale_up.fail(finding.code, finding.seen, _creation(finding.code))
            elif not finding.is_passed:
                scale_up.findings.append(finding)

    admission = Admission(standby.lookup, server_minor(source.snapshot.version))
    for finding in required_objects.pull_secrets(admission, pod):
        # If the primary lacks it too, the images are evidently pulled without it.
        name = finding.code.partition(":")[2]
        if finding.is_failed and primary.lookup.find("Secret", name, pod.namespace):
            scale_up.fail(finding.code, finding.seen, f"create Secret {pod.namespace}/{name}")


def _creation(code: str) -> str:
    """Returns the remedy for ``CAUSE:KIND/NAME[:KEYS]``. That of the rule is about what a running pod has lost."""
    _, reference, *keys = code.split(":")
    name = reference.replace("/", " ")
    return f"add the key {keys[0]} to {name}" if keys else f"create {name}"


def _add_pods(scale_up: ScaleUp, claims: NewClaims, source: Source) -> None:
    pod = scale_up.pod
    is_placed_otherwise = pod.spec.get("nodeName") or pod.spec.get("schedulingGates")
    if is_placed_otherwise or pod.spec.get("schedulerName") not in DEFAULT_SCHEDULERS:
        scale_up.mark_unknown("the default scheduler does not place its pods")
        return
    if pod.workload.spec.get("paused") and not pod.pods:
        scale_up.mark_unknown("it is paused, so it may create no pods of its current template")

    for name in _pod_names(scale_up):
        metadata = pod.pod["metadata"] | {"name": name}
        manifest = pod.pod | {"metadata": metadata, "spec": claims.spec_for(scale_up, name)}
        scale_up.new.append(Replica(manifest, str(pod.workload), pod.template["spec"]))

    if not pod.sample:
        names = source.nodes_for(scale_up.new[0])
        nodes = [source.nodes[name] for name in names]
        scale_up.findings += kubelet.rejections(pod.workload, pod.pod, nodes)


def _pod_names(scale_up: ScaleUp) -> list[str]:
    """Names the new pods as a StatefulSet does, since its claims are named after them."""
    workload = scale_up.pod.workload
    first = value_at(workload.spec, "ordinals.start") or 0
    names = [f"{workload.name}-{first + index}" for index in range(scale_up.size)]

    existing = set(map(name_of, scale_up.pod.pods))
    unused = [name for name in names if name not in existing]
    return unused[: scale_up.size - len(existing)]
