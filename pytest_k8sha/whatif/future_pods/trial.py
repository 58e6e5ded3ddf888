"""Gives future pods to the API server and the scheduler of a copy, and removes them again."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes import pod_quotas
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.whatif.future_pods.prediction import FuturePod, Occasion
from pytest_k8sha.whatif.outcomes import Cause

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.admission import Admission, Replacement
    from pytest_k8sha.whatif.placement import Placement
    from pytest_k8sha.whatif.replicas import Replica, Source

_MAX_PARALLEL = 100


@dataclass
class Start:
    """What happened to a future pod."""

    pod: FuturePod
    admission: Replacement
    rejection: Cause | None
    unschedulable: str = ""
    """The scheduler's message, if it found no node."""
    victims: list[Replica] = field(default_factory=list)
    count: int = 1
    """The number of such pods that were started at once."""


def start(pods: Sequence[FuturePod], placement: Placement, admission: Admission) -> list[Start]:
    """Starts each pod as if it were the only new one.

    The pods of Jobs do not count: they only delay a new pod, and the result would depend on the time of day.
    """
    job_pods = [replica for replica in placement.source.replicas if replica.controller == "Job"]
    by_namespace = grouped((replica.namespace, replica) for replica in job_pods)
    starts = [_admit(pod, admission, by_namespace.get(pod.next.namespace, [])) for pod in pods]

    admitted = [s for s in starts if not s.rejection and s.pod.occasion is not Occasion.NEW_NODE]
    left_over = {result.pod for result in _left_over_together(admitted, placement)}
    for result in admitted:
        count = _parallel_pods(result, admission, by_namespace.get(result.pod.next.namespace, []))
        if result.pod in left_over or count > 1:
            placement.delete(job_pods)
            _schedule_alone(result, placement, count)
    return starts


def _parallel_pods(result: Start, admission: Admission, job_pods: list[Replica]) -> int:
    """Returns how many pods to start. Those of a parallel Job can wait for each other, so they matter only if they
    can preempt workloads."""
    manifest = result.admission.manifest
    if (manifest["spec"].get("priority") or 0) <= 0:
        return 1

    job = value_at(result.pod.next.workload.obj, "spec.jobTemplate.spec") or {}
    wanted = min(job.get("parallelism", 1), job.get("completions", _MAX_PARALLEL), _MAX_PARALLEL)

    quotas = admission.quotas[result.pod.next.namespace]
    removed = [replica.pod for replica in job_pods]
    count = 1
    while count < wanted:
        started = [manifest] * count
        if pod_quotas.rejection(quotas, manifest, removed, started):
            break
        count += 1
    return count


def _admit(pod: FuturePod, admission: Admission, job_pods: list[Replica]) -> Start:
    answer = admission.evaluate(pod.replica)
    if answer.cause:
        return Start(pod, answer, answer.cause)

    removed = [replica.pod for replica in job_pods]
    if pod.occasion is Occasion.NEXT_REPLICA:  # the surge of an update ends too
        removed += pod.next.pods[pod.next.workload.replicas :]

    reason = pod_quotas.rejection(admission.quotas[pod.next.namespace], answer.manifest, removed)
    return Start(pod, answer, Cause("quota", reason) if reason else None)


def _left_over_together(starts: list[Start], placement: Placement) -> list[Start]:
    """Schedules all pods at once, without preemption. Only those that it returns need a trial of their own."""
    manifests = {}
    for result in starts:
        manifest = result.admission.manifest
        spec = manifest["spec"] | {"preemptionPolicy": "Never"}
        manifests[result.pod.replica] = manifest | {"spec": spec}

    messages = placement.schedule(manifests)
    placement.discard(manifests)
    return [result for result in starts if result.pod.replica in messages]


def with_preemption_policy(source: Source, manifest: Object) -> Object:
    """Returns a pod with the policy that admission takes from its PriorityClass, and that a template lacks."""
    class_name = manifest["spec"].get("priorityClassName", "")
    priority_class = source.find("priorityclasses.scheduling.k8s.io", class_name)
    policy = priority_class.get("preemptionPolicy", "PreemptLowerPriority")
    return manifest | {"spec": manifest["spec"] | {"preemptionPolicy": policy}}


def _schedule_alone(result: Start, placement: Placement, count: int) -> None:
    replicas = [replace(result.pod.replica) for _ in range(count)]
    manifest = with_preemption_policy(placement.source, result.admission.manifest)

    messages = placement.schedule(dict.fromkeys(replicas, manifest))
    if len(messages) == count:
        result.unschedulable = messages[replicas[0]]
    result.count = count
    result.victims = placement.preempted()

    placement.discard(replicas)
    if result.victims:
        placement.reset()
