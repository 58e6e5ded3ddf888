"""Finds workloads that are broken before any fault. One check reports them, and the checks with faults exclude them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.clusters.verbs import container_logs
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.kubernetes import pod_diagnosis
from pytest_k8sha.core.kubernetes.conditions import condition, is_ready
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.kubernetes.pod_diagnosis import Diagnosis
from pytest_k8sha.core.kubernetes.pod_status import (
    CANNOT_START,
    all_container_statuses,
    is_terminated,
    last_termination,
)
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.models.diagnosis.pods import restart_remedy
from pytest_k8sha.models.workloads import unmanaged_pods
from pytest_k8sha.models.workloads.inventory import recovered, without
from pytest_k8sha.models.workloads.model import age, require
from pytest_k8sha.models.workloads.starting import YOUNG

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.model import Inventory, Workload

CRASH_LOOP_RESTARTS = 2
"""The number of restarts after which a container that is down again counts as crash-looping."""
NOT_READY = "NotReady"
_PREEMPT = (
    "if the node is full, set spec.template.spec.priorityClassName to a class above that of the node's other pods, so "
    "that the scheduler evicts one of them; otherwise remove the conflict that the scheduler names"
)


@check(
    "AVL-RUN-001",
    "No workload lacks replicas because its pods crash or cannot start",
    severity="high",
    impact="observe",
    why="A broken workload has already lost its redundancy, so the effect of a fault on it cannot be measured.",
    remedy="Correct the cause that the finding quotes from the kubelet or the scheduler.",
    controls=control_sets.STEADY_STATE,
    causes=[Cause("pods-not-running")],
    needs_cluster="pods",
    tags=["workload-health"],
)
def check_workloads_run(
    cluster: Cluster, inventory: Inventory, broken_workloads: BrokenWorkloads, judge: Judge
) -> None:
    """The check fails for any workload that is missing replicas because:

    - a container is in a crash loop, or its image or configuration is missing;
    - a pod has been unschedulable for two minutes;
    - a quota or policy rejects the pods of a ReplicaSet.

    The finding quotes the reason. It includes the last ten log lines if the user may read both the
    logs and the Secrets that must be masked in them. Both are redacted. A pod that has been unready
    for two minutes for any other reason is inconclusive. In a DaemonSet such a pod is not
    evaluated, because its node may be joining or down.
    """
    require(
        [workload for workload in inventory.workloads if workload.scalable],
        "workload with replicas",
    )
    broken_workloads.judge(cluster, judge, inventory)


def _desired_pods(workload: Workload) -> int:
    """The number of pods that a workload should have; for a DaemonSet, the number of nodes that should run one."""
    if workload.scalable:
        return workload.replicas
    return int(value_at(workload.obj, "status.desiredNumberScheduled") or 0)


def failure_of(inventory: Inventory, workload: Workload) -> Diagnosis | None:
    """Returns why a workload lacks replicas, or None if it has them all or its pods may still be starting."""
    pods = inventory.pods_of(workload)
    live_pods = [pod for pod in pods if not is_terminated(pod)]
    desired = _desired_pods(workload)

    # An operator's replica count may leave out some of its pods, such as a coordinator.
    expected = max(desired, len(live_pods)) if workload.derived else desired
    if sum(is_ready(pod) for pod in pods) >= expected:
        return None

    unready = [pod for pod in live_pods if not is_ready(pod)]
    for find_failure in (_crash_loop_failure, _stuck_failure):
        for pod in unready:
            failure = find_failure(pod)
            if failure:
                return failure

    if len(pods) < desired:
        return _creation_failure(inventory, workload, pods)
    return None


def _creation_failure(
    inventory: Inventory, workload: Workload, pods: list[Object]
) -> Diagnosis | None:
    """Returns why pods cannot be created. A Deployment copies the condition of its ReplicaSet; other kinds may not."""
    objects = [workload.obj]
    if not workload.builtin:
        objects += [r for r in inventory.replica_sets if controller(r).get("uid") == workload.uid]

    for obj in objects:
        failure = pod_diagnosis.of_creation(obj, pods)
        if failure:
            return failure
    return None


def _crash_loop_failure(pod: Object) -> Diagnosis | None:
    """Returns the failure of a crash-looping container, if any. Between two starts the kubelet reports a container as
    terminated or waiting. The reason Unknown means that the node was restarted."""
    for container in all_container_statuses(pod):
        last = last_termination(container)
        down = "running" not in (container.get("state") or {}) and not container.get("ready")
        restarts = container.get("restartCount", 0)
        if down and last and last.get("reason") != "Unknown" and restarts >= CRASH_LOOP_RESTARTS:
            crash = pod_diagnosis.of_crash(pod, container)
            # The log follows in the finding, and only if its secrets can be masked.
            return replace(crash, evidence="", remedy=restart_remedy(pod, container, last))
    return None


def _stuck_failure(pod: Object) -> Diagnosis | None:
    """Returns why an unready pod is stuck, or None if it may still be starting.

    A missing image or configuration counts at once. Any other reason counts after `YOUNG` seconds.
    """
    failure = next(pod_diagnosis.failures_of([pod]), None)
    ready = condition(pod, "Ready")
    if failure and failure.reason in CANNOT_START:
        # The remedy for an image is meant for a test's own cluster.
        return replace(failure, remedy="") if failure.image else failure

    seconds = age(ready.get("lastTransitionTime") or pod["metadata"]["creationTimestamp"])
    if seconds < YOUNG:
        return None

    return failure or Diagnosis(
        pod_diagnosis.Cause.NOT_READY,
        f"pod {pod['metadata']['name']}",
        NOT_READY,
        ready.get("message", ""),
        summary=f"for {seconds:.0f} s",
    )


class BrokenWorkloads:
    """Tracks the broken workloads of each cluster during a run.

    ``were_ready`` has what was ready at the last read of each cluster, which may be that of a read-only check.
    """

    def __init__(self, were_ready: dict[str, set[str]] | None = None) -> None:
        self._were_ready = {} if were_ready is None else were_ready
        self._reported: defaultdict[str, set[str]] = defaultdict(set)
        self._excluded: defaultdict[str, dict[str, Diagnosis]] = defaultdict(dict)
        self._unsupported: defaultdict[str, list[str]] = defaultdict(list)

    def judge(self, cluster: Cluster, judge: Judge, inventory: Inventory) -> None:
        """Reports one finding per workload. For a broken one it includes the container's reason and last log lines."""
        judge.add(unmanaged_pods.left_out(inventory))
        for workload in (*inventory.scalable, *(w for w in inventory.workloads if not w.scalable)):
            pods = inventory.pods_of(workload)
            failure = failure_of(inventory, workload)
            ready = sum(map(is_ready, pods))
            desired = _desired_pods(workload)
            counted = f" ({workload.counted})" if workload.counted else ""
            replicas = f"{ready} of {desired} replicas are ready{counted}"
            if not workload.scalable:
                if failure is None or failure.reason == NOT_READY:  # a node may be joining or down
                    if ready >= desired > 0:
                        judge.passed(workload, replicas)
                    else:
                        judge.skipped(workload, replicas)
                    continue
                # Its pod can use no other node, so more nodes do not help.
                if failure.reason == "Unschedulable":
                    failure = replace(failure, remedy=_PREEMPT)

            if failure is None:
                # Only built-in controllers report why a pod is missing.
                missing = not workload.builtin and len(pods) < workload.replicas
                if ready and not missing:
                    judge.passed(workload, replicas)
                else:
                    judge.inconclusive(workload, replicas)
                continue

            self._reported[cluster.name].add(str(workload))
            log = container_logs.last_lines(
                cluster.client, workload.namespace, pods, failure.pod, failure.container
            )
            # A program may print its arguments.
            lines = [f"  {redact_text(line)}" for line in log[1:]]
            description = "\n".join([f"{replicas}: {failure}", *log[:1], *lines])
            if failure.reason == NOT_READY:  # it may be a slow start
                judge.inconclusive(workload, description)
            else:
                cause = "its pods cannot run"
                judge.failed(
                    workload,
                    seen=description,
                    remedy=failure.remedy,
                    cause=cause,
                    code="pods-not-running",
                    title="" if ready else "{object} {has|have} no ready replica",
                )

    def healthy(self, cluster: Cluster, namespaces: Collection[str]) -> Inventory:
        """Reads the inventory for an experiment, without the broken workloads, and without waiting
        for them. It waits for new workloads, and for those that recover from an earlier fault.

        Also excludes workloads without a selector, which is needed to recognise replacement pods.
        """
        cluster.snapshot.forget()
        inventory = recovered(
            cluster,
            namespaces,
            self._were_ready,
            ignore={*self._reported[cluster.name], *self._excluded[cluster.name]},
        )
        inventory = replace(inventory, replica_groups=[])
        unsupported: list[str] = [Subject(w) for w in inventory.workloads if w.derived]
        self._unsupported[cluster.name] = unsupported

        broken: dict[str, Diagnosis] = {}
        for workload in inventory.scalable:
            failure = None if workload.derived else failure_of(inventory, workload)
            if failure:
                broken[Subject(workload)] = failure
        self._excluded[cluster.name] = broken
        return without(inventory, {*broken, *unsupported})

    def judge_excluded(self, cluster: Cluster, judge: Judge) -> None:
        """Reports the workloads that the last call of `healthy` excluded. If no check in this run has reported one of
        them, the check is inconclusive, so that the run does not pass."""
        for workload in self._unsupported[cluster.name]:
            judge.skipped(
                workload,
                "trials need a workload with a selector and a pod template; an operator runs its pods",
            )

        for workload, failure in self._excluded[cluster.name].items():
            if workload in self._reported[cluster.name]:
                judge.skipped(
                    workload,
                    f"{workload} was broken before the trial ({failure.reason}): see AVL-RUN-001",
                )
            else:
                judge.inconclusive(
                    workload, f"it was broken before the trial, and was excluded: {failure}"
                )
