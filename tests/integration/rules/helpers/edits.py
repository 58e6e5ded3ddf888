"""Edits of one field of an object. They depend on the type of a value, and know nothing about Kubernetes."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from random import Random
from typing import Any

from pytest_k8sha.core.kubernetes.objects import Object

Path = tuple[str | int, ...]
Edit = tuple[Object, Path, Any]
"""An object, the path of a field, and its new value. None deletes the field."""


def fields(value: Any, path: Path = ()) -> Iterator[tuple[Path, Any]]:
    children = (
        value.items()
        if isinstance(value, dict)
        else enumerate(value)
        if isinstance(value, list)
        else ()
    )
    for key, child in children:
        if path or key not in {"apiVersion", "kind"}:
            yield (*path, key), child
            yield from fields(child, (*path, key))


def all_edits(objects: Sequence[Object], random: Random) -> Iterator[Edit]:
    by_name: dict[str, list[Any]] = {}
    for obj in objects:
        for path, value in fields(obj):
            by_name.setdefault(_name(path), []).append(value)
    for obj in objects:
        own = [value for _, value in fields(obj)]
        for path, value in fields(obj):
            namesakes = [other for other in by_name[_name(path)] if type(other) is type(value)]
            other = random.choice([other for other in own if type(other) is type(value)])
            for new in (
                None,
                type(value)(),
                random.choice(namesakes),
                *_values(value, other, namesakes, random),
            ):
                if new != value:
                    yield obj, path, new


def _name(path: Path) -> str:
    return f"{path[-2]}[]" if isinstance(path[-1], int) else path[-1]


def _values(value: Any, other: Any, namesakes: list[Any], random: Random) -> list[Any]:
    if isinstance(value, bool):
        return [not value, str(value).lower()]
    if isinstance(value, int):
        return [-1, value + 1, value * 100, random.choice([70000, 2**31, 2**63]), other, str(value)]
    if isinstance(value, str):
        marked = random.choice(
            [f"{value}_x", f"{value} x", f"-{value}", f"{value}.", f"../{value}", f"/{value}"]
        )
        long = "a" * random.choice([16, 64, 254])
        return [
            value.swapcase(),
            f"{value}x",
            value[:-1],
            marked,
            long,
            other,
            random.choice([7, [value]]),
        ]
    if isinstance(value, list):
        return [[*value, *value[-1:]], [*value, *random.choice(namesakes)[:1]]]
    key = random.choice(list(value) or [""])
    renamed = [
        {new if k == key else k: v for k, v in value.items()}
        for new in (key.capitalize(), f"{key} x")
    ]
    return [*renamed, *({**dict([entry]), **value} for entry in random.choice(namesakes).items())]


def applied(edit: Edit) -> Object:
    obj, path, new = edit
    result: Object = json.loads(json.dumps(obj))
    parent: Any = result
    for step in path[:-1]:
        parent = parent[step]
    if new is None:
        del parent[path[-1]]
    else:
        parent[path[-1]] = new
    return result


def describe(edit: Edit) -> str:
    obj, path, new = edit
    return f"{obj['kind']} {'.'.join(map(str, path))} = {json.dumps(new)[:150]}"
