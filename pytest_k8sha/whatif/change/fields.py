"""Says which fields of an object a change alters, as in ``image of container web: app:1 -> app:2``.

A value is shown only if the redaction of a snapshot keeps it whole. Otherwise the field is only named.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.providers.twin import redaction
from pytest_k8sha.clusters.providers.twin.placeholders import PLACEHOLDER
from pytest_k8sha.clusters.providers.twin.resources import BUILT_IN_GROUPS
from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.core.text import one_line, shorten
from pytest_k8sha.whatif.change import merging

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

MAX_FIELDS = 10
_MAX_NAME = 120
_MAX_VALUE = 80
_DATA = ("data", "binaryData", "stringData")
_COMMAND_LINE = {"command": "command", "args": "arguments"}
_CONTAINERS = {"containers": "container", "initContainers": "init container"}
_HIDDEN = object()
"""Stands for the redacted form of a value that is never shown."""


@dataclass(frozen=True)
class _Item:
    """A step of a path that selects an item of a list, by its name or its index."""

    name: str


_Path = tuple[str | _Item, ...]


@dataclass(frozen=True)
class _Value:
    """A value, and what the redaction leaves of it. None is a field that is not set."""

    actual: Any
    redacted: Any

    def __getitem__(self, key: Any) -> _Value:
        if self.actual is None:
            return self
        if isinstance(self.actual, list):
            return _Value(self.actual[key], self.redacted[key])

        is_hidden = key in _COMMAND_LINE or key not in self.redacted
        return _Value(self.actual.get(key), _HIDDEN if is_hidden else self.redacted[key])

    def opens_as(self, container: type[dict[Any, Any] | list[Any]]) -> bool:
        """Whether it is unset, or a map or list whose structure the redaction keeps."""
        if self.actual is None:
            return True
        if not (isinstance(self.actual, container) and isinstance(self.redacted, container)):
            return False
        return container is dict or len(self.actual) == len(self.redacted)

    @property
    def items(self) -> list[_Value]:
        return [self[index] for index in range(len(self.actual or ()))]

    @property
    def is_public(self) -> bool:
        if self.actual is None:
            return True
        if self.opens_as(dict):
            return all(self[key].is_public for key in self.actual)
        if self.opens_as(list):
            return all(item.is_public for item in self.items)
        return self.actual == self.redacted and not PLACEHOLDER.search(str(self.actual))

    @property
    def text(self) -> str:
        if self.actual is None:
            return "(not set)"
        if isinstance(self.actual, str) and self.actual:
            return _shortened(self.actual, _MAX_VALUE)
        return _shortened(json.dumps(self.actual, ensure_ascii=False, default=str), _MAX_VALUE)


def changed(old: Object, new: Object, *, are_redacted: bool = False) -> list[str]:
    """Returns a line for each field that differs, up to `MAX_FIELDS`, and then one that counts the rest.

    ``are_redacted`` says that the objects come from a copy.
    """
    before = _of_object(old, is_redacted=are_redacted)
    after = _of_object(new, is_redacted=are_redacted)
    differences = list(_differences((), before, after))
    # A new version of a chart changes labels and annotations everywhere, which must not hide the other fields.
    differences.sort(key=lambda difference: "metadata" in difference[0])

    lines = []
    for path, text in differences[:MAX_FIELDS]:
        lines.append(f"{_shortened(_name(path), _MAX_NAME)}: {text}")

    rest = len(differences) - len(lines)
    if rest:
        lines.append(f"and {rest:,} more")
    return lines


def _of_object(obj: Object, *, is_redacted: bool) -> _Value:
    actual = merging.declared(obj)
    redacted = redaction.redact(actual)
    if is_redacted and group_of(obj) not in BUILT_IN_GROUPS:
        redacted = _without_zeros(redacted)

    if not group_of(obj):
        for field in _DATA:
            redacted[
                field
            ] = {}  # so the keys of a Secret or ConfigMap are named, and no value is shown
    return _Value(actual, redacted)


def _without_zeros(value: Any) -> Any:
    """Hides each 0, which in a copy may stand for a secret number of a custom resource."""
    if isinstance(value, dict):
        return {key: _without_zeros(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_without_zeros(item) for item in value]
    return _HIDDEN if type(value) is int and value == 0 else value


def _differences(path: _Path, old: _Value, new: _Value) -> Iterator[tuple[_Path, str]]:
    """Yields the path of each field that differs, with what happens to it."""
    if old.actual == new.actual:
        return

    if old.opens_as(dict) and new.opens_as(dict):
        keys = {**(new.actual or {}), **(old.actual or {})}
        if not keys:  # such as `emptyDir: {}`
            yield path, _describe(old, new)
        for key in keys:
            yield from _differences((*path, str(key)), old[key], new[key])
    elif old.opens_as(list) and new.opens_as(list):
        yield from _list_differences(path, old, new)
    else:
        yield path, _describe(old, new)


def _list_differences(path: _Path, old: _Value, new: _Value) -> Iterator[tuple[_Path, str]]:
    old_by_name = _by_name(old)
    new_by_name = _by_name(new)
    if old_by_name is not None and new_by_name is not None:
        differences = list(_named_differences(path, old_by_name, new_by_name))
    else:
        differences = list(_unnamed_differences(path, old.items, new.items))

    yield from differences
    if not differences and old.items and new.items:
        yield path, "reordered"


def _by_name(value: _Value) -> dict[str, _Value] | None:
    """Returns the items of a list by name; None unless each has its own name, and that may be shown."""
    by_name = {}
    for item in value.items:
        if item.actual is None or not item.opens_as(dict):
            return None

        name = item["name"]
        if not isinstance(name.actual, str) or not name.is_public or name.actual in by_name:
            return None
        by_name[name.actual] = item
    return by_name


def _named_differences(
    path: _Path, old: dict[str, _Value], new: dict[str, _Value]
) -> Iterator[tuple[_Path, str]]:
    for name in new | old:
        item = (*path, _Item(name))
        if name not in old:
            yield item, "added"
        elif name not in new:
            yield item, "removed"
        else:
            yield from _differences(item, old[name], new[name])


def _unnamed_differences(
    path: _Path, old: list[_Value], new: list[_Value]
) -> Iterator[tuple[_Path, str]]:
    if len(old) == len(new):
        for index, (before, after) in enumerate(zip(old, new, strict=True)):
            yield from _differences((*path, _Item(str(index))), before, after)
        return

    # An insertion moves the later items, so their indexes cannot be compared.
    for verb, items, others in (("added", new, old), ("removed", old, new)):
        unmatched = [other.actual for other in others]
        for item in items:
            if item.actual in unmatched:
                unmatched.remove(item.actual)
            else:
                yield path, f"{verb} {item.text if item.is_public else 'an item'}"


def _describe(old: _Value, new: _Value) -> str:
    if old.is_public and new.is_public:
        return f"{old.text} -> {new.text}"
    if old.actual is None:
        return "added"
    if new.actual is None:
        return "removed"
    return "changed (the value is not shown)"


def _name(path: _Path) -> str:
    """Returns the name of a field: in words for the common ones, and otherwise its path."""
    for index, step in enumerate(path):
        match path[index + 1 :]:
            case (_Item(name), *rest) if isinstance(step, str) and step in _CONTAINERS:
                container = f"{_CONTAINERS[step]} {name}"
                return f"{_in_container(tuple(rest))} of {container}" if rest else container

    match path:
        case ("metadata", "labels" | "annotations" as field, key):
            return f"{field.removesuffix('s')} {key}"
        case (*_, "template", "metadata", "labels" | "annotations" as field, key):
            return f"pod {field.removesuffix('s')} {key}"
        case (field, key) if field in _DATA and isinstance(key, str):
            return f"key {key}"
    return _dotted(path)


def _in_container(path: _Path) -> str:
    match path:
        case ("resources", "requests" | "limits" as field, resource):
            return f"{resource} {field.removesuffix('s')}"
        case ("env", _Item(name)) | ("env", _Item(name), "value"):
            return f"environment variable {name}"
        case (str() as field,) if field in _COMMAND_LINE:
            return _COMMAND_LINE[field]
    return _dotted(path)


def _dotted(path: _Path) -> str:
    """Returns a path such as ``spec.ports[http].targetPort``."""
    steps = [f"[{step.name}]" if isinstance(step, _Item) else f".{step}" for step in path]
    return "".join(steps).removeprefix(".")


def _shortened(text: str, length: int) -> str:
    """Returns the text on one line. Cuts the middle, since tags and digests differ at the end."""
    return shorten(one_line(text), length, keep_end=True)
