"""Applies JSON merge patches and JSON patches to objects in memory.

Sources: RFC 7396 for merge patches, and `Patch.Apply` in github.com/evanphx/json-patch.
"""

from __future__ import annotations

import copy
from typing import Any, Literal

from pydantic import BaseModel, ConfigDict, Field


class PatchOperation(BaseModel):
    """One operation of a JSON patch (RFC 6902): add, replace or remove."""

    model_config = ConfigDict(extra="forbid")

    op: Literal["add", "replace", "remove"]
    path: str = Field(
        pattern=r"^(/[^/]+)+$",
        description="a JSON pointer, such as /spec/template/spec/containers/0",
    )
    value: Any = None


def merge(target: Any, patch: Any) -> Any:
    """Applies a JSON merge patch (RFC 7396, section 2), and returns a new value."""
    if not isinstance(patch, dict):
        return copy.deepcopy(patch)

    result = dict(target) if isinstance(target, dict) else {}
    for key, value in patch.items():
        if value is None:
            result.pop(key, None)
        else:
            result[key] = merge(result.get(key), value)
    return result


def apply_step(target: Any, step: PatchOperation) -> None:
    """Applies one operation of a JSON patch in place. Raises ValueError for a path that does not exist."""
    *parents, last = [_unescape(part) for part in step.path[1:].split("/")]
    parent = target
    try:
        for part in parents:
            parent = parent[int(part)] if isinstance(parent, list) else parent[part]

        if isinstance(parent, list):
            _apply_to_list(parent, last, step)
        else:
            _apply_to_object(parent, last, step)
    except (KeyError, IndexError, TypeError, ValueError) as error:
        raise ValueError(
            f"the path in a patch step of the mutant does not exist: {step.op} {step.path}"
        ) from error


def _unescape(part: str) -> str:
    return part.replace("~1", "/").replace("~0", "~")


def _apply_to_list(items: list[Any], index: str, step: PatchOperation) -> None:
    if step.op == "remove":
        del items[int(index)]
    elif step.op == "replace":
        items[int(index)] = copy.deepcopy(step.value)
    else:
        items.insert(_position(items, index), copy.deepcopy(step.value))


def _position(items: list[Any], index: str) -> int:
    """Returns where ``add`` inserts. Kubernetes also accepts a negative index, and -1 appends."""
    if index == "-":
        return len(items)

    position = int(index)
    if position < 0:
        position += len(items) + 1
    if not 0 <= position <= len(items):
        raise IndexError(index)
    return position


def _apply_to_object(obj: dict[str, Any], key: str, step: PatchOperation) -> None:
    if step.op == "remove":
        del obj[key]
    elif step.op == "replace" and key not in obj:
        raise KeyError(key)
    else:
        obj[key] = copy.deepcopy(step.value)
