"""Finds the fields that a path of ``relations.yaml`` names. docs/writing-systems.md describes the notation."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any, NamedTuple

from pytest_k8sha.core.kubernetes.flags import parse_flags
from pytest_k8sha.lint.engine.finding import FieldPath

_STEP = re.compile(r"\[[^\]]*\]|'[^']*'|[^.\[']+")

_Match = tuple[Any, tuple[str | int, ...], Mapping[str, Any]]
"""Like `Field`, with the steps from the root. Most paths lead nowhere, and a `FieldPath` for each step is slow."""


class Field(NamedTuple):
    """A value with its location. ``siblings`` is the mapping that has it, unless it is an item of a list."""

    value: Any
    at: FieldPath
    siblings: Mapping[str, Any] = {}


@cache
def alternatives(path: str) -> list[list[str]]:
    """Returns the steps of each path that results from expanding ``{a,b}``."""
    match = re.search(r"\{([^{}]*)\}", path)
    if match:
        expanded = (
            path[: match.start()] + option + path[match.end() :] for option in match[1].split(",")
        )
        return [steps for each in expanded for steps in alternatives(each)]
    return [_STEP.findall(path)]


def find(root: Field, path: str) -> Iterator[Field]:
    """Yields the fields below ``root`` that have a value. A field of another type than the path expects has none."""
    for value, steps, siblings in _matches((root.value, (), root.siblings), path):
        at = FieldPath(root.at.obj, root.at.path + steps, root.at.container) if steps else root.at
        yield Field(value, at, siblings)


@cache
def _with_first_keys(path: str) -> list[tuple[list[str], list[str]]]:
    """Returns the keys before the first list of each alternative, with all of its steps."""
    result = []
    for steps in alternatives(path):
        first_keys = []
        for step in steps:
            if step.startswith("["):
                break
            first_keys.append(step.strip("'"))
        result.append((first_keys, steps))
    return result


def _matches(root: _Match, path: str) -> Iterator[_Match]:
    for keys, steps in _with_first_keys(path):
        value = root[0]
        for key in keys:
            value = value.get(key) if isinstance(value, dict) else None

        if keys and value is None:
            continue  # most paths

        fields = [root]
        for step in steps:
            fields = [child for parent in fields for child in _children(parent, step)]
            if not fields:
                break
        yield from fields


def _children(parent: _Match, step: str) -> list[_Match]:
    """Returns what one step leads to. A step is a key, or a condition in brackets for the items of a list."""
    value, at, _ = parent
    if step[0] != "[":
        key = step.strip("'")
        if isinstance(value, dict) and value.get(key) is not None:
            return [(value[key], (*at, key), value)]
        return []

    # On anything but a list, the condition applies to the value itself.
    items = [parent]
    if isinstance(value, list):
        items = [(item, (*at, index), {}) for index, item in enumerate(value)]

    condition = step[1:-1]
    if not condition:
        return items
    if condition.startswith("--"):
        return _flag_values(items, condition)
    return [item for item in items if _holds(item, condition)]


def _flag_values(arguments: list[_Match], flag: str) -> list[_Match]:
    """Returns the last value of a flag, which is the one that counts, at the argument with its name."""
    values: list[_Match] = []
    for given in parse_flags([str(argument) for argument, _, _ in arguments]):
        if given.name == flag:
            _, location, _ = arguments[given.position]
            values.append((given.value, location, {}))
    return values[-1:]


def _holds(item: _Match, condition: str) -> bool:
    """Whether an item meets a condition: ``path`` has a value, ``path=value``, or ``!`` before either."""
    if condition.startswith("!"):
        return not _holds(item, condition[1:])

    path, has_value, expected = condition.partition("=")
    if has_value:
        return any(
            str(value).lower() == expected.lower() for value, _, _ in _matches(item, f"{path}[]")
        )

    return any(value for value, _, _ in _matches(item, path))
