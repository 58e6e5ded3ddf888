"""The events about an object, and when each was last seen.

Source: https://kubernetes.io/docs/reference/kubernetes-api/cluster-resources/event-v1/
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object


def first_seen(event: Object) -> float:
    """Returns the Unix time of an event's first occurrence, from the fields of the old or the new API."""
    timestamp = event.get("firstTimestamp") or event.get("eventTime")
    return seconds_or_zero(timestamp or value_at(event, "metadata.creationTimestamp"))


def last_seen(event: Object) -> float:
    """Returns the Unix time of an event's last occurrence."""
    timestamp = value_at(event, "series.lastObservedTime") or event.get("lastTimestamp")
    return seconds_or_zero(timestamp) or first_seen(event)


def events_about(obj: Object, events: Iterable[Object], container: str = "") -> list[Object]:
    """Returns the events about an object, the latest first. ``container`` omits those about other containers."""
    own = []
    for event in events:
        involved = event.get("involvedObject") or {}
        if involved.get("uid") != obj["metadata"].get("uid"):
            continue

        # The kubelet names the container of an event as spec.containers{NAME}.
        path = involved.get("fieldPath")
        if not (container and path) or path.endswith(f"{{{container}}}"):
            own.append(event)

    # The times are whole seconds, so the message keeps the order the same in every run.
    return sorted(own, key=lambda each: (last_seen(each), each.get("message") or ""), reverse=True)


def latest(obj: Object, events: Iterable[Object], *reasons: str, container: str = "") -> Object:
    """Returns the latest event about an object that has one of the reasons; empty if there is none."""
    matching = (event for event in events if event.get("reason") in reasons)
    return next(iter(events_about(obj, matching, container)), {})
