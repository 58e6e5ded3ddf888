"""Combines the fixes of several findings or problems, so that each object is changed once."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import reduce
from typing import Any

from pytest_k8sha.core.fix import Change, Fix

_MERGE_KEYS = {
    "containers": "name",
    "initContainers": "name",
    "topologySpreadConstraints": "topologyKey",
}
"""The lists of a pod template that a strategic merge patch merges, each with its key. A patch replaces other lists."""
REPLACE = {"$patch": "replace"}
"""The item that makes a strategic merge patch replace such a list."""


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

    if not summaries:
        return None

    return Fix(_summary(list(summaries)), tuple(changes))


def by_workload(fixes: Sequence[Fix]) -> list[tuple[Fix, list[int]]]:
    """Combines the fixes of one cluster that patch the same workload. Returns each result with the indexes of the fixes
    that it contains, in the order of the first ones. A fix that conflicts with an earlier one stays separate."""
    groups: dict[object, list[int]] = {}
    for index, fix in enumerate(fixes):
        key: object = next(
            (_target(change) for change in fix.changes if change.is_workload_patch), index
        )
        try:
            reduce(
                _with, (fixes[member] for member in (*groups.get(key, ()), index)), list[Change]()
            )
        except _ConflictError:
            key = index
        groups.setdefault(key, []).append(index)

    return [
        (combine(fixes[index] for index in group) or fixes[group[0]], group)
        for group in groups.values()
    ]


def _as_strategic(body: Any, field: str = "") -> Any:
    """Returns the strategic merge patch that does to a built-in workload what a merge patch does: it replaces lists."""
    if isinstance(body, dict):
        return {name: _as_strategic(value, name) for name, value in body.items()}
    if field in _MERGE_KEYS and body:
        return [*body, REPLACE]
    return body


def _summary(summaries: list[str]) -> str:
    """Joins summaries. Only the last one keeps a side effect that several have, such as a rollout."""
    if len(summaries) == 1:
        return summaries[0]

    parts = [text.rstrip(".").partition("; ") for text in summaries]
    last = {effect: index for index, (_, _, effect) in enumerate(parts)}
    sentences = (
        "".join(part) if last[part[2]] == index else part[0] for index, part in enumerate(parts)
    )
    return " ".join(f"{text[:1].upper()}{text[1:]}." for text in sentences)


def _with(earlier: list[Change], fix: Fix) -> list[Change]:
    """Returns the earlier changes and those of a fix, which keep their order."""
    changes = list(earlier)
    new: list[Change] = []
    for change in fix.changes:
        indexes = [
            index for index, other in enumerate(changes) if _target(other) == _target(change)
        ]
        if not indexes:
            new.append(change)
            continue

        index = next((index for index in indexes if changes[index] == change), indexes[0])
        changes[index] = _merged_change(changes[index], change)
        # Such as the LimitRange that must exist before the ResourceQuota.
        changes[index:index] = new
        new = []
    return changes + new


def _target(change: Change) -> tuple[str, str, str]:
    return change.kind, change.namespace, change.name


def _merged_change(first: Change, second: Change) -> Change:
    if (
        first.is_workload_patch
        and second.is_workload_patch
        and first.patch_type != second.patch_type
    ):
        first, second = (
            replace(change, body=_as_strategic(change.body), patch_type="strategic")
            if change.patch_type == "merge"
            else change
            for change in (first, second)
        )
    if (first.action, first.patch_type) != (second.action, second.patch_type):
        raise _ConflictError

    keys = _MERGE_KEYS if first.action == "patch" and first.patch_type == "strategic" else {}
    return replace(first, body=_merged(first.body, second.body, keys))


def _merged(first: Any, second: Any, keys: Mapping[str, str], field: str = "") -> Any:
    if first == second:
        return first
    if isinstance(first, dict) and isinstance(second, dict):
        return first | {
            name: _merged(first[name], value, keys, name) if name in first else value
            for name, value in second.items()
        }

    key = keys.get(field)
    if key and _is_keyed(first, key) and _is_keyed(second, key):
        return list(
            _merged(
                {item[key]: item for item in first}, {item[key]: item for item in second}, keys
            ).values()
        )

    raise _ConflictError


def _is_keyed(items: Any, key: str) -> bool:
    return isinstance(items, list) and all(
        isinstance(item, dict) and isinstance(item.get(key), str) for item in items
    )
