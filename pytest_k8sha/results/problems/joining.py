"""Decides which problem explains a symptom that the cluster reports itself, in a status or an event.

Unlike with ``absorbs``, that problem can be about another object: one that the symptom's findings name as related.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.results.problems.model import Consequence

if TYPE_CHECKING:
    from pytest_k8sha.results.problems.cause_table import Cause
    from pytest_k8sha.results.problems.classification import CauseGroup

EXPLAINED = "explained"
"""The variant of a finding whose cause other objects prove, so that its remedy is the most specific."""
MISSING_REPLICAS = ("pods-not-running", "unhealthy-statefulset", "no-ready-replica")
"""These causes say that pods are down, but not why."""

_NEXT_POD = ("repelled-by-anti-affinity", "next-pod-unschedulable", "next-pod-rejected")
QUOTING = (
    *MISSING_REPLICAS,
    "memory-near-limit",
    "node-disk-nearly-full",
    "node-memory-nearly-full",
    "fits-on-no-other-node",
    "no-room-for-replacement",
    *_NEXT_POD,
)
"""The causes whose title is completed by what the cluster reports."""

_MISSING_OBJECT = ("required-object-missing", "required-secret-missing", "claim-unusable")
_REJECTED = (
    "rejected-by-resource-policy",
    "rejected-by-pod-security",
    "rejected-by-admission-policy",
    "webhook-blocks-writes",
    "next-pod-rejected",
)
_NODE = ("node-not-ready", "node-unhealthy")
_PODS_DOWN = (
    *MISSING_REPLICAS,
    "image-pull-fails",
    "pods-not-created",
    "pod-unschedulable",
    "pod-cannot-start",
    "pod-keeps-restarting",
)

EXPLAINED_BY: dict[str, tuple[str, ...]] = {
    "node-not-ready": ("nodes-not-ready",),
    "node-unhealthy": (),
    "autoscaler-at-maximum": (),
    "claim-pending": (*MISSING_REPLICAS, "next-pod-unschedulable"),
    "pod-unschedulable": (
        *MISSING_REPLICAS,
        *_NODE,
        "claim-pending",
        "no-node-for-replacement",
        "repelled-by-anti-affinity",
        "next-pod-unschedulable",
        "update-cannot-start",
        "fits-on-no-other-node",
        "no-room-for-replacement",
        *_MISSING_OBJECT,
        "next-pod-rejected",
    ),
    "pods-not-created": (*MISSING_REPLICAS, *_REJECTED, "required-object-missing"),
    "pod-cannot-start": (
        "image-pull-fails",
        *MISSING_REPLICAS,
        *_MISSING_OBJECT,
        *_NODE,
        "next-pod-rejected",
    ),
    "pod-keeps-restarting": MISSING_REPLICAS,
    "pods-evicted": ("rejected-by-kubelet", *_NODE),
    "last-run-failed": (*_PODS_DOWN, "pods-evicted", *_NEXT_POD, "backup-job-fails"),
    "no-recent-backup": (),
    "backup-cannot-work": (),
    "api-service-unavailable": _PODS_DOWN,
    "deletion-stuck": (
        "api-service-unavailable",
        "claim-unusable",
        "node-not-ready",
        "deletion-stuck",
    ),
    "unhealthy-object": (
        *_PODS_DOWN,
        "claim-unusable",
        "certificate-expires",
        "new-nodes-do-not-join",
    ),
    "recurring-warning": (
        *_PODS_DOWN,
        *_MISSING_OBJECT,
        "unhealthy-object",
        "last-run-failed",
        "new-nodes-do-not-join",
    ),
}
"""For the cause of each symptom, the causes that explain it, the best first."""

UNSPECIFIC = {"unhealthy-object", "recurring-warning"}
# These can be broken in ways that their status does not show, such as by a mistake in a script.
_MANY_CAUSES = {"Deployment", "StatefulSet", "DaemonSet", "CronJob", "Job", "Pod", "Namespace"}


def places(symptom: CauseGroup) -> list[ObjectRef]:
    """Returns the objects whose problems may explain the findings of a symptom, the nearest first."""
    first, *others = (member.finding for member in symptom.members)
    if symptom.cause.name == "node-not-ready":
        return [ObjectRef.for_name(first.cluster, "Cluster")]

    shared = [other for other in first.related if all(other in f.related for f in others)]
    return [symptom.ref, *shared]


def rank(symptom: Cause, cause: Cause, ref: ObjectRef, marked: str) -> int | None:
    """Returns how well a cause on the object ``ref`` explains a symptom: 0 is best, and None not at all.

    ``marked`` is the ``symptom_of`` of the symptom's finding.
    """
    explanations = (*EXPLAINED_BY[symptom.name], marked)
    if cause.name in explanations:
        return explanations.index(cause.name)

    # The check of a system knows more about its resources than their conditions say.
    is_broken = cause.consequence is Consequence.BROKEN and cause.name != "recurring-warning"
    if symptom.name in UNSPECIFIC and is_broken and ref.kind not in _MANY_CAUSES:
        return len(explanations)
    return None
