"""Tells a deleted object from one that never existed. The API server answers 404 for both."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import ApiError, Inconclusive, KindNotServed

if TYPE_CHECKING:
    from pytest_k8sha.clusters.verbs.references import ObjectName

__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here

_REPLAY_TIMEOUT = 5.0
"""Seconds for a busy API server to send a past event. Only a name without any takes that long."""


def require_earlier_existence(target: ObjectName) -> None:
    """Raises `Inconclusive` unless something shows that an object which is gone has existed."""
    if _was_seen(target) or _has_past_event(target):
        return

    place = f" in namespace {target.namespace}" if target.namespace else ""
    raise Inconclusive(
        f"{target} does not exist{place}, but nothing shows that it ever did, so no deletion was tested",
        remedy="check its name and namespace, and call cluster.get(…) on it before it is deleted",
    )


def _was_seen(target: ObjectName) -> bool:
    seen = target.client.guard.seen
    try:
        kind = target.resource.kind
    except KindNotServed:  # its definition is deleted too, so its scope and its plural are unknown
        places = (target.namespace, "")
        return any(seen.resources_with(target.group, place, target.name) for place in places)

    namespace = target.namespace if kind.namespaced else ""
    return kind.plural in seen.resources_with(kind.group, namespace, target.name)


def _has_past_event(target: ObjectName) -> bool:
    """Asks the API server's recent history, which also has what kubectl or an operator has created and deleted."""
    version = target.client.guard.seen.start_version(target.namespace)
    if not version:
        return False

    try:
        events = target.resource.watch(
            target.namespace,
            fields=f"metadata.name={target.name}",
            timeout=_REPLAY_TIMEOUT,
            version=version,
        )
        first = next(events, None)
    except ApiError, KindNotServed:
        return False

    # A new list means that the history no longer reaches back to the start of the test.
    return first is not None and first.type != "RELISTED"
