"""Names the pods that a rehearsal does not judge. Those that need attention have a code."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.core.kubernetes.objects import namespace_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.core.model import ObjectRef, Purpose
from pytest_k8sha.models.workloads.purposes import purpose_of
from pytest_k8sha.whatif.replicas import Replica

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory, Workload
    from pytest_k8sha.whatif.replicas import Source

_NOT_READY = (
    "it has pods that are missing or not ready before any fault, and only ready pods are judged"
)


def skipped(
    source: Source, nodes: Collection[str], namespaces: Collection[str]
) -> Iterator[Finding]:
    """Yields a skipped finding for the pods whose loss is not judged, with the reason.

    ``nodes`` are lost or drained. A finding repeats for each pod.
    """
    for workload in source.inventory.scalable:
        if namespaces and workload.namespace not in namespaces:
            continue
        if source.inventory.ready_count(workload) < workload.replicas:
            yield Finding.skipped(workload, _NOT_READY, code="not-ready")

    yield from _confined_entry_points(source, nodes, namespaces)
    yield from _confined_background_work(source, nodes, namespaces)

    for replica in source.replicas:
        if namespaces and replica.namespace not in namespaces:
            continue
        if replica.skip_reason:
            namespace = ObjectRef.for_namespace(replica.namespace)
            yield Finding.skipped(
                f"some pods in namespace {replica.namespace}", replica.skip_reason, about=namespace
            )
        elif replica.node in nodes and not (replica.workload or replica.belongs_to_node):
            code, reason = _interruption(source, replica)
            yield Finding.skipped(replica.owner, reason, code=code)
        elif not replica.ready:
            yield Finding.skipped(replica.owner, _NOT_READY, code="not-ready")


def _confined_entry_points(
    source: Source, nodes: Collection[str], namespaces: Collection[str]
) -> Iterator[Finding]:
    """Names the DaemonSets that serve outside clients from only one node or zone."""
    inventory = source.inventory
    for workload in inventory.workloads:
        if workload.scalable or (namespaces and workload.namespace not in namespaces):
            continue
        if purpose_of(inventory, workload) is not Purpose.ENTRY_POINT:
            continue

        serving = _serving_nodes(inventory, workload)
        place = _only_lost_place(source, serving, nodes)
        if place:
            reason = (
                f"it serves outside clients only {place}, and the pods of a DaemonSet do not move; "
                "run it on nodes in two or more zones"
            )
            yield Finding.skipped(workload, reason, code="entry-point-not-spread")


def _confined_background_work(
    source: Source, nodes: Collection[str], namespaces: Collection[str]
) -> Iterator[Finding]:
    """Names the CronJobs, and the workloads with a negative priority, that only one node or zone can run."""
    for workload, constraints in _background_work(source):
        if namespaces and namespace_of(workload) not in namespaces:
            continue

        possible = source.matching(*constraints)
        place = _only_lost_place(source, possible, nodes)
        if place:
            reason = f"its pods can run only {place}, and their loss is not rehearsed"
            yield Finding.skipped(workload, reason, code="background-work-confined")


def _background_work(source: Source) -> Iterator[tuple[Object, list[Object]]]:
    """Yields each active CronJob and each workload with a negative priority, with its node constraints."""
    for cron_job in source.snapshot["cronjobs.batch"]:
        if not value_at(cron_job, "spec.suspend"):
            pod = {"metadata": cron_job["metadata"], "spec": pod_spec_of(cron_job)}
            yield cron_job, source.constraints(Replica(pod, "", {}))

    background = {
        id(replica.pod): replica
        for replica in source.replicas
        if replica.priority < 0 and not _is_placeholder(replica)
    }
    if not background:
        return

    for workload in source.inventory.scalable:
        pods = source.inventory.pods_of(workload)
        workers = [background[id(pod)] for pod in pods if id(pod) in background]
        if not workers:
            continue

        # The volumes of a StatefulSet are in several zones, and each of them confines only one pod.
        own_constraints, *of_volumes = source.constraints(workers[0])
        has_same_claims = all(replica.claims == workers[0].claims for replica in workers)
        yield workload.obj, [own_constraints, *(of_volumes if has_same_claims else ())]


def _is_placeholder(replica: Replica) -> bool:
    """Whether a pod only reserves capacity for a node autoscaler."""
    programs = map(program_of, replica.pod["spec"].get("containers") or ())
    return all(program == "pause" for program in programs)


def _serving_nodes(inventory: Inventory, workload: Workload) -> set[str]:
    """Returns the nodes with a ready pod of the workload, or of another one behind all of its Services."""
    services = inventory.services_of(workload)
    backends = [workload]
    if services:  # such as one DaemonSet for each zone
        neighbors = [w for w in inventory.workloads if w.namespace == workload.namespace]
        backends += [w for w in neighbors if all(s in inventory.services_of(w) for s in services)]

    pods = [pod for backend in backends for pod in inventory.pods_of(backend)]
    return {pod["spec"].get("nodeName", "") for pod in pods if is_ready(pod)}


def _only_lost_place(source: Source, nodes: Collection[str], lost: Collection[str]) -> str:
    """Names the one node or zone of these nodes, if all of them are lost.

    Empty if they have several, or if the cluster has no other.
    """
    if not set(nodes).issubset(lost):
        return ""
    if len(nodes) == 1 and len(source.nodes) > 1:
        return f"on node {min(nodes)}"

    zones = set(map(source.zone_of, nodes))
    if len(zones) == 1 and "" not in zones and not source.only_zone:
        return f"in zone {min(zones)}"
    return ""


def _interruption(source: Source, replica: Replica) -> tuple[str, str]:
    """Returns the cause code, empty if the loss is harmless, and what happens to a pod that is no replica."""
    if not replica.controller:
        return "no-controller", "no controller creates the pod again if it is evicted or lost"
    if replica.is_auxiliary:
        return "", "its operator creates the pod again, and no running workload needs it"

    job = source.find("jobs.batch", owner_of(replica.pod)["name"], replica.namespace)
    if replica.controller != "Job" or not job:
        text = "its pods run to completion or have a negative priority, so their loss is not judged"
        return "", text
    if _is_retried(job):
        return "", "an evicted or lost pod starts again from the beginning"

    text = (
        "an eviction fails the Job for good, as its backoffLimit or podFailurePolicy has no retry"
    )
    return "job-not-retried", text


def _is_retried(job: Object) -> bool:
    """Whether a Job replaces a pod that was evicted."""
    action = _disruption_action(job)
    if action != "Count":
        return action == "Ignore"

    spec = job["spec"]
    failed = value_at(job, "status.failed") or 0
    # Kubernetes sets backoffLimit to 6 by default.
    retries: int = spec.get("backoffLimitPerIndex", spec.get("backoffLimit", 6) - failed)
    return retries > 0


def _disruption_action(job: Object) -> str:
    """Returns the action of the first rule of the podFailurePolicy that matches an evicted pod."""
    for rule in value_at(job, "spec.podFailurePolicy.rules") or ():
        conditions = rule.get("onPodConditions") or ()
        if any(condition["type"] == "DisruptionTarget" for condition in conditions):
            return str(rule["action"])
    return "Count"
