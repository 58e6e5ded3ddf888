"""Applies JSON merge patches and JSON patches to objects in memory."""

from __future__ import annotations

import copy
from typing import Any, Literal

from pydantic import BaseModel, ConfigDict, Field


class Step(BaseModel):
    """One operation of a JSON patch (RFC 6902): add, replace or remove."""

    model_config = ConfigDict(extra="forbid")

    op: Literal["add", "replace", "remove"]
    path: str = Field(
        pattern=r"^(/[^/]+)+$",
        description="a JSON pointer, such as /spec/template/spec/containers/0",
    )
    value: Any = None


def merge(target: Any, patch: Any) -> Any:
    """Applies a JSON merge patch (RFC 7386, section 2), and returns a new value."""
    if not isinstance(patch, dict):
        return copy.deepcopy(patch)

    result = dict(target) if isinstance(target, dict) else {}
    for key, value in patch.items():
        if value is None:
            result.pop(key, None)
        else:
            result[key] = merge(result.get(key), value)
    return result


def apply_step(target: Any, step: Step) -> None:
    """Applies one operation of a JSON patch in place. Raises ValueError for a path that does not exist."""
    *parents, last = [
        part.replace("~1", "/").replace("~0", "~") for part in step.path[1:].split("/")
    ]
    parent = target
    try:
        for part in parents:
            parent = parent[int(part)] if isinstance(parent, list) else parent[part]

        if isinstance(parent, list):
            if step.op == "add":
                parent.insert(len(parent) if last == "-" else int(last), copy.deepcopy(step.value))
            elif step.op == "replace":
                parent[int(last)] = copy.deepcopy(step.value)
            else:
                del parent[int(last)]
        elif step.op == "remove":
            del parent[last]
        elif step.op == "replace" and last not in parent:
            raise KeyError(last)
        else:
            parent[last] = copy.deepcopy(step.value)
    except (KeyError, IndexError, TypeError, ValueError) as error:
        raise ValueError(
            f"the path in a patch step of the mutant does not exist: {step.op} {step.path}"
        ) from error
