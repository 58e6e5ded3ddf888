"""Names the pods that a rehearsal does not judge. Those that need attention have a code."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import is_ready, owner_of, value_at
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import ObjectRef

if TYPE_CHECKING:
    from pytest_k8sha.whatif.replicas import Replica, Source

_NOT_READY = (
    "it has pods that are missing or not ready before any fault, and only ready pods are judged"
)


def skipped(
    source: Source, nodes: Collection[str], namespaces: Collection[str]
) -> Iterator[Finding]:
    """``nodes`` are lost or drained. A finding repeats for each pod."""
    for workload in (
        w for w in source.inventory.scalable if not namespaces or w.namespace in namespaces
    ):
        if sum(map(is_ready, source.inventory.pods_of(workload))) < workload.replicas:
            yield Finding.skipped(workload, _NOT_READY, code="not-ready")

    for replica in (r for r in source.replicas if not namespaces or r.namespace in namespaces):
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


def _interruption(source: Source, replica: Replica) -> tuple[str, str]:
    if not replica.controller:
        return "no-controller", "no controller creates the pod again if it is evicted or lost"

    job = source.find("jobs.batch", owner_of(replica.pod)["name"], replica.namespace)
    if replica.controller != "Job" or not job:
        return (
            "",
            "its pods run to completion or have a negative priority, so their loss is not judged",
        )

    spec = job["spec"]
    rules = value_at(job, "spec.podFailurePolicy.rules") or ()
    actions = (
        r["action"]
        for r in rules
        for c in r.get("onPodConditions") or ()
        if c["type"] == "DisruptionTarget"
    )
    retries = spec.get(
        "backoffLimitPerIndex", spec.get("backoffLimit", 6) - (value_at(job, "status.failed") or 0)
    )
    action = next(actions, "Count")
    if action == "Ignore" or (action == "Count" and retries > 0):
        return "", "an evicted or lost pod starts again from the beginning"

    return (
        "job-not-retried",
        "an eviction fails the Job for good, as its backoffLimit or podFailurePolicy has no retry",
    )
