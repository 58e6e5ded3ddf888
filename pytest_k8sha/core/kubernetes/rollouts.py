"""Rollouts of Deployments, StatefulSets and DaemonSets: which pods they replace, how many at a time, and when they
are complete."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from pytest_k8sha.core.kubernetes.conditions import is_condition_false, is_outdated
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.quantity import scaled

DEFAULT_LIMIT = "25%"
"""The default of a Deployment's maxSurge and maxUnavailable."""


class ReplicaCounts(NamedTuple):
    """The numbers of a workload's pods, under the same names for each kind."""

    desired: int
    total: int
    updated: int
    ready: int
    available: int


class UpdateLimits(NamedTuple):
    """The maxSurge and maxUnavailable of a rolling update, as numbers of pods."""

    surge: int
    unavailable: int


def replica_counts(workload: Mapping[str, Any]) -> ReplicaCounts:
    """Returns the counts of a workload. The API omits those that are 0."""
    status = workload.get("status") or {}
    if workload.get("kind") == "DaemonSet":
        return ReplicaCounts(
            desired=status.get("desiredNumberScheduled") or 0,
            total=status.get("currentNumberScheduled") or 0,
            updated=status.get("updatedNumberScheduled") or 0,
            ready=status.get("numberReady") or 0,
            available=status.get("numberAvailable") or 0,
        )

    replicas = value_at(workload, "spec.replicas")
    return ReplicaCounts(
        desired=replicas if isinstance(replicas, int) else 1,
        total=status.get("replicas") or 0,
        updated=status.get("updatedReplicas") or 0,
        ready=status.get("readyReplicas") or 0,
        available=status.get("availableReplicas") or 0,
    )


def is_complete(workload: Mapping[str, Any]) -> bool:
    """Whether the rollout of a Deployment, StatefulSet or DaemonSet is complete, as in `kubectl rollout status`.

    Unlike kubectl, this also waits for a scale-down, and accepts the OnDelete strategy: such a rollout is complete
    when someone has deleted all old pods.

    Source: pkg/polymorphichelpers/rollout_status.go in k8s.io/kubectl.
    """
    if not _has_current_status(workload) or not is_updated(workload):
        return False

    counts = replica_counts(workload)
    if workload["kind"] == "StatefulSet":
        return counts.ready == counts.desired
    if workload["kind"] == "DaemonSet":
        return counts.available == counts.desired
    return counts.available == counts.total == counts.desired


def is_updated(workload: Mapping[str, Any]) -> bool:
    """Whether each replica that a rollout should replace has the current template. It need not be ready."""
    # A StatefulSet's revisions do not tell: they are equal as soon as an unfinished rollout is rolled back.
    counts = replica_counts(workload)
    return counts.updated >= counts.desired - partition_of(workload)


def is_settled(workload: Mapping[str, Any]) -> bool:
    """Like `is_complete`, but also true if the rollout only waits for someone to resume it or to delete pods."""
    if value_at(workload, "spec.paused"):
        return True

    if is_on_delete(workload):
        counts = replica_counts(workload)
        return _has_current_status(workload) and counts.ready == counts.desired

    return is_complete(workload)


def _has_current_status(workload: Mapping[str, Any]) -> bool:
    has_status = value_at(workload, "status.observedGeneration") is not None
    return has_status and not is_outdated(workload)


def is_stalled(workload: Mapping[str, Any]) -> bool:
    """Whether a Deployment has exceeded its progress deadline, or cannot create its new ReplicaSet."""
    return workload.get("kind") == "Deployment" and is_condition_false(workload, "Progressing")


def is_manual(workload: Mapping[str, Any]) -> bool:
    """Whether a new template replaces no pod, because the workload is paused or has the OnDelete strategy."""
    return bool(value_at(workload, "spec.paused")) or is_on_delete(workload)


def is_on_delete(workload: Mapping[str, Any]) -> bool:
    """Whether a StatefulSet or DaemonSet updates a pod only when someone deletes it."""
    return bool(value_at(workload, "spec.updateStrategy.type") == "OnDelete")


def partition_of(workload: Mapping[str, Any]) -> int:
    """Returns how many pods of a StatefulSet a rollout leaves unchanged; 0 for other kinds."""
    partition = value_at(workload, "spec.updateStrategy.rollingUpdate.partition")
    return partition if isinstance(partition, int) else 0


def effective_partition(workload: Mapping[str, Any]) -> int:
    """Returns how many pods of a StatefulSet are recreated with the old template; 0 for other kinds.

    If the strategy has only its type, those are the pods that the rollout has not reached yet.

    Source: `newVersionedStatefulSetPod` in pkg/controller/statefulset.
    """
    if value_at(workload, "spec.updateStrategy") != {"type": "RollingUpdate"}:
        return partition_of(workload)

    if value_at(workload, "status.currentRevision") == value_at(workload, "status.updateRevision"):
        return 0
    return value_at(workload, "status.currentReplicas") or 0


def ordinal_of(pod: Mapping[str, Any]) -> int:
    """Returns the number at the end of the name of a StatefulSet's pod; 0 if there is none."""
    suffix = pod["metadata"]["name"].rpartition("-")[2]
    return int(suffix) if suffix.isdecimal() else 0


def is_below_partition(stateful_set: Mapping[str, Any], ordinal: int) -> bool:
    """Whether the pod with this ordinal keeps the old template, even if it is deleted.

    Source: `newVersionedStatefulSetPod` in pkg/controller/statefulset, which counts from the first ordinal.
    """
    first: int = value_at(stateful_set, "spec.ordinals.start") or 0
    return ordinal < first + effective_partition(stateful_set)


def uses_recreate(spec: Mapping[str, Any]) -> bool:
    """Whether a Deployment with this spec stops all old pods before it starts a new one."""
    return bool(value_at(spec, "strategy.type") == "Recreate")


def update_limits(rolling_update: Mapping[str, Any] | None, replicas: int) -> UpdateLimits:
    """Resolves a Deployment's ``spec.strategy.rollingUpdate``, with its defaults.

    Source: `ResolveFenceposts` in pkg/controller/deployment/util.
    """
    given = {name: value for name, value in (rolling_update or {}).items() if value is not None}
    surge = scaled(given.get("maxSurge", DEFAULT_LIMIT), replicas, up=True)
    unavailable = scaled(given.get("maxUnavailable", DEFAULT_LIMIT), replicas, up=False)

    if not surge and not unavailable:  # the update could not begin otherwise
        unavailable = 1
    return UpdateLimits(surge, unavailable)


def max_unavailable(kind: str, spec: Mapping[str, Any], replicas: int) -> int:
    """Returns the most pods that a rollout may stop before a new one is ready. That can exceed ``replicas``.

    A DaemonSet's maxSurge is not considered, so its result is at least 1.
    """
    if kind == "Deployment":
        if uses_recreate(spec):
            return replicas
        return update_limits(value_at(spec, "strategy.rollingUpdate"), replicas).unavailable

    # A DaemonSet rounds up (`UnavailableCount`). A StatefulSet rounds down, though the API reference says up
    # (`getStatefulSetMaxUnavailable`).
    limit = value_at(spec, "updateStrategy.rollingUpdate.maxUnavailable")
    return max(1, scaled(limit, replicas, up=kind == "DaemonSet"))
