"""Combines the fixes of several findings into one."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

from pytest_k8sha.core.fix import Change, Fix

_MERGE_KEYS = {"containers": "name", "initContainers": "name", "topologySpreadConstraints": "topologyKey"}
"""The lists of a pod template that a strategic merge patch merges, each with its key. A patch replaces other lists."""


class _ConflictError(Exception):
    """Two changes cannot both be applied."""


def combine(fixes: Iterable[Fix]) -> Fix | None:
    """Returns one fix that changes each object once, so that a workload rolls out once. A fix that conflicts with an
    earlier one is omitted whole. None if there are no fixes."""
    changes: list[Change] = []
    summaries: dict[str, None] = {}
    for fix in fixes:
        try:
            combined = _with(changes, fix)
        except _ConflictError:
            continue
        if combined != changes:
            summaries[fix.summary] = None
        changes = combined
    if len(summaries) > 1:
        return Fix(" ".join(f"{text[:1].upper()}{text[1:].rstrip('.')}." for text in summaries), tuple(changes))
    return Fix(next(iter(summaries)), tuple(changes)) if summaries else None


def _with(earlier: list[Change], fix: Fix) -> list[Change]:
    """Returns the earlier changes and those of a fix, which keep their order."""
    changes = list(earlier)
    new: list[Change] = []
    for change in fix.changes:
        indexes = [index for index, other in enumerate(changes) if _target(other) == _target(change)]
        if not indexes:
            new.append(change)
            continue
        index = next((index for index in indexes if changes[index] == change), indexes[0])
        changes[index] = _merged_change(changes[index], change)
        changes[index:index] = new  # such as the LimitRange that must exist before the ResourceQuota
        new = []
    return changes + new


def _target(change: Change) -> tuple[str, str, str]:
    return change.kind, change.namespace, change.name


def _merged_change(first: Change, second: Change) -> Change:
    if (first.action, first.patch_type) != (second.action, second.patch_type):
        raise _ConflictError
    keys = _MERGE_KEYS if first.action == "patch" and first.patch_type == "strategic" else {}
    return replace(first, body=_merged(first.body, second.body, keys))


def _merged(first: Any, second: Any, keys: Mapping[str, str], field: str = "") -> Any:
    if first == second:
        return first
    if isinstance(first, dict) and isinstance(second, dict):
        return first | {
            name: _merged(first[name], value, keys, name) if name in first else value for name, value in second.items()
        }
    key = keys.get(field)
    if key and _is_keyed(first, key) and _is_keyed(second, key):
        return list(_merged({item[key]: item for item in first}, {item[key]: item for item in second}, keys).values())
    raise _ConflictError


def _is_keyed(items: Any, key: str) -> bool:
    return isinstance(items, list) and all(isinstance(item, dict) and isinstance(item.get(key), str) for item in items)
