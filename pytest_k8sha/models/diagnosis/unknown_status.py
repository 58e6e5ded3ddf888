"""Finds the statuses that show neither health nor a failure, so that they do not count as passed."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.listing.summaries import FIELDS, PARTS
from pytest_k8sha.core.kubernetes.conditions import conditions_of
from pytest_k8sha.models.diagnosis import conditions, fields, node_conditions, polarity
from pytest_k8sha.models.diagnosis.fields import Meaning

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.diagnosis.state import ClusterState


def custom_resources(state: ClusterState) -> Iterator[Object]:
    """Yields the custom resources that are meant to work, and whose status is not understood."""
    for objects in state.objects.values():
        for obj in objects:
            if FIELDS not in (obj.get("status") or {}) or _is_understood(state, obj):
                continue
            if state.is_selected(obj) and not state.is_inactive(obj):
                yield obj


def node_condition_types(state: ClusterState) -> set[str]:
    """Returns the types of the conditions that apply to some node, and may or may not be faults."""
    types = set()
    for node in state.of_kind("", "Node"):
        for condition in conditions_of(node):
            if condition.get("status") == "True" and not node_conditions.is_known(
                condition["type"]
            ):
                types.add(condition["type"])
    return types


def _is_understood(state: ClusterState, obj: Object) -> bool:
    status = obj["status"]
    if polarity.healthy_summary(status["conditions"]) or conditions.of_object(state, obj):
        return True

    # Healthy parts do not show that the whole works, if its own state is unknown.
    all_fields = fields.fields_of(obj)
    own_fields = [field for field in all_fields if field.parent in {"", "health"}]
    meanings = {fields.meaning_of(obj, field) for field in own_fields or all_fields}
    if meanings:
        return Meaning.UNKNOWN not in meanings

    parts = [part for key in PARTS for part in status.get(key, ())]
    lists = [part["conditions"] for part in (status, *parts) if part["conditions"]]
    return bool(lists) and all(any(map(polarity.shows_health, items)) for items in lists)
