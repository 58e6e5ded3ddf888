"""The conditions in the status of an object, and whether that status describes its current generation.

Source: `FindStatusCondition` in k8s.io/apimachinery/pkg/api/meta, which does not ignore case.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any


def conditions_of(obj: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Returns ``status.conditions``; empty if there are none."""
    status = obj.get("status")
    if not isinstance(status, Mapping):  # a custom resource or a manifest can have anything here
        return []
    return status.get("conditions") or []


def true_conditions(obj: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Returns the conditions whose status is True."""
    return [entry for entry in conditions_of(obj) if entry.get("status") == "True"]


def condition(obj: Mapping[str, Any], name: str) -> Mapping[str, Any]:
    """Returns the condition of this type, ignoring case; empty if the object does not have it."""
    for entry in conditions_of(obj):
        if str(entry.get("type", "")).lower() == name.lower():
            return entry
    return {}


def is_condition_true(obj: Mapping[str, Any], name: str) -> bool:
    """Whether the object has this condition with the status True."""
    return condition(obj, name).get("status") == "True"


def is_condition_false(obj: Mapping[str, Any], name: str) -> bool:
    """Whether the object has this condition with the status False. One that is Unknown or missing is not false."""
    return condition(obj, name).get("status") == "False"


def is_ready(pod: Mapping[str, Any]) -> bool:
    """Whether the Ready condition of a pod or a node is True. A terminating pod can still be ready."""
    return is_condition_true(pod, "Ready")


def finished_condition(job: Mapping[str, Any]) -> dict[str, Any] | None:
    """Returns the condition with which a Job has ended, Complete or Failed; None while it runs.

    Source: `FinishedCondition` in pkg/controller/job/util.
    """
    for entry in true_conditions(job):
        if entry.get("type") in {"Complete", "Failed"}:
            return entry
    return None


def is_observed(obj: Mapping[str, Any]) -> bool:
    """Whether the controller has seen the current spec, for a kind that always reports ``observedGeneration``."""
    observed = (obj.get("status") or {}).get("observedGeneration") or 0
    return int(observed) >= _generation(obj)


def is_outdated(obj: Mapping[str, Any], current: Any = None) -> bool:
    """Whether the condition ``current``, or else the status, names an earlier generation.

    This suits any kind: without ``observedGeneration``, an object is neither outdated nor `is_observed`.
    """
    status = obj.get("status") or {}
    observed = str((current or {}).get("observedGeneration") or status.get("observedGeneration"))
    # Some custom resources write the number as a string, or write a hash.
    return observed.isdecimal() and int(observed) < _generation(obj)


def is_condition_outdated(obj: Mapping[str, Any], entry: Mapping[str, Any]) -> bool:
    """Whether a condition itself names an earlier generation. The field is optional, and 0 means that it is not set."""
    observed = entry.get("observedGeneration")
    return isinstance(observed, int) and 0 < observed < _generation(obj)


def _generation(obj: Mapping[str, Any]) -> int:
    return int(obj["metadata"].get("generation") or 0)
