"""Warning events that keep recurring.

An event outlives its cause by an hour. So it counts early only if the object's status confirms it, and otherwise must
have been frequent for a long time, and still be.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.conditions import (
    conditions_of,
    finished_condition,
    is_condition_false,
)
from pytest_k8sha.core.kubernetes.events import first_seen, last_seen
from pytest_k8sha.core.kubernetes.objects import group_of, namespace_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.models.diagnosis import polarity
from pytest_k8sha.models.diagnosis.state import (
    IN_PROGRESS,
    PROVEN,
    ClusterState,
    created,
    is_run,
    stand_in,
)
from pytest_k8sha.models.diagnosis.symptom import NEVER, Symptom, identifier, quote

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

CONFIRMED_COUNT = 3
UNCONFIRMED_COUNT = 10
LONGEST_BACKOFF = 1200.0
"""Controllers retry at least every 1,000 seconds."""
LONGEST_PAUSE = 600.0
"""Clients send a frequent event only every five minutes."""

# The status of these kinds, and of a pod with these reasons, says the same and is judged instead.
_KINDS_WITH_STATUS = {"HorizontalPodAutoscaler", "PodDisruptionBudget", "ReplicaSet"}
_POD_REASONS_WITH_STATUS = {"FailedScheduling", "BackOff", "Failed"}
# Advice, audit results, and write conflicts that the next attempt resolves.
_HARMLESS = re.compile(
    r"Deprecat|Violation|Audit|DNSConfigForming|ResolvConf|ProbeWarning|FailedToRetrieveImagePullSecret"
    r"|FailedToUpdateEndpoint|TopologyAware"
)


class _Series(NamedTuple):
    """The events of one object with one reason."""

    latest: Object
    total: int
    first: float
    last: float


def symptoms(state: ClusterState, events: Iterable[Object]) -> Iterator[Symptom]:
    """Yields a symptom for each object and reason whose warnings may still apply."""
    pairs = ((_key(event), event) for event in events if _is_relevant(event))
    for similar in grouped(pairs).values():
        series = _Series(
            latest=max(similar, key=last_seen),
            total=sum(value_at(e, "series.count") or e.get("count") or 1 for e in similar),
            first=min(map(first_seen, similar)),
            last=max(map(last_seen, similar)),
        )
        obj = _object_of(state, series.latest["involvedObject"])
        if not obj or series.total < CONFIRMED_COUNT or _has_recovered(state, obj, series):
            continue

        code = f"recurring-warning:{identifier(series.latest['reason'])}"
        if _is_about_creation(obj, series):
            code = "pods-not-created"

        causes = state.users_of(obj) if obj["kind"] == "PersistentVolumeClaim" else []
        grace = _grace(state, obj, series)
        yield Symptom(
            obj, code, quote(series.latest), since=series.first, grace=grace, causes=causes
        )


def _is_relevant(event: Object) -> bool:
    kind = value_at(event, "involvedObject.kind")
    reason = event.get("reason")
    if not (kind and reason and value_at(event, "involvedObject.name")):
        return False
    if kind in _KINDS_WITH_STATUS or (kind == "Pod" and reason in _POD_REASONS_WITH_STATUS):
        return False
    return event.get("type") == "Warning" and not _HARMLESS.search(reason)


def _key(event: Object) -> tuple[str, ...]:
    involved = event["involvedObject"]
    return (
        event["reason"],
        *(involved.get(key, "") for key in ("kind", "namespace", "name", "uid")),
    )


def _object_of(state: ClusterState, involved: Object) -> Object | None:
    """Returns the object of an event. None if it was deleted or replaced."""
    key = (group_of(involved), involved["kind"], involved["name"], involved.get("namespace", ""))
    if state.is_missing(*key):
        return None

    obj = state.find(*key)
    if not obj:
        return stand_in(involved)

    # The kubelet gives the name of its node as the uid, and for a static pod the hash of its file.
    static_uid = (obj["metadata"].get("annotations") or {}).get("kubernetes.io/config.hash")
    uids = {None, obj["metadata"].get("uid"), involved["name"], static_uid}
    return obj if involved.get("uid") in uids else None


def _is_about_creation(obj: Object, series: _Series) -> bool:
    return series.latest["reason"] == "FailedCreate" and group_of(obj) in {"apps", "batch"}


def _has_recovered(state: ClusterState, obj: Object, series: _Series) -> bool:
    """Whether the object has finished, or has got what the warnings missed."""
    if obj["kind"] == "Pod" or is_run(obj):
        if is_terminated(obj) or finished_condition(obj):
            return True

    if _is_about_creation(obj, series):
        return not _lacks_pods(state, obj, series.last)
    if series.latest["reason"] == "ProvisioningFailed":
        return bool(value_at(obj, "status.phase") == "Bound")

    summary = polarity.healthy_summary(conditions_of(obj))
    return seconds_or_zero(summary.get("lastTransitionTime")) >= series.last


def _lacks_pods(state: ClusterState, owner: Object, failed_at: float) -> bool:
    """Whether a controller still lacks pods, and has created none since it last failed to."""
    status = owner.get("status") or {}
    if owner["kind"] == "CronJob":
        return seconds_or_zero(status.get("lastScheduleTime")) < failed_at

    neighbours = state.pods_by_namespace.get(namespace_of(owner), ())
    pods = [pod for pod in neighbours if owner_of(pod).get("uid") == owner["metadata"].get("uid")]
    if any(created(pod) > failed_at for pod in pods):
        return False

    # A Job with one active pod makes progress.
    desired = value_at(owner, "spec.replicas") or status.get("desiredNumberScheduled") or 1
    return sum(not is_terminated(pod) for pod in pods) < desired


def _grace(state: ClusterState, obj: Object, series: _Series) -> float:
    silence = state.now - series.last
    if silence > LONGEST_BACKOFF:
        return NEVER

    if _is_about_creation(obj, series):
        if state.is_simulated:
            return PROVEN
        # Jobs queue for a quota.
        return IN_PROGRESS if obj["kind"] == "Job" else state.grace

    if _is_waiting(obj):
        return state.infrastructure_grace

    duration = series.last - series.first
    is_frequent = series.total >= max(UNCONFIRMED_COUNT, duration / LONGEST_PAUSE)
    if is_frequent and duration >= IN_PROGRESS and silence < LONGEST_PAUSE:
        return IN_PROGRESS
    return NEVER


def _is_waiting(obj: Object) -> bool:
    """Whether the status of an object confirms that something is missing."""
    if value_at(obj, "spec.type") == "LoadBalancer" or obj["kind"] == "Ingress":
        return not value_at(obj, "status.loadBalancer.ingress")
    return value_at(obj, "status.phase") == "Pending" or is_condition_false(obj, "Ready")
