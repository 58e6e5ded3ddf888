"""Checks the names and types of the fields in a configuration file or custom resource against ``fields.toml``."""

from __future__ import annotations

import tomllib
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.text import nearest
from pytest_k8sha.systems.prometheus import promql

if TYPE_CHECKING:
    from pytest_k8sha.extension import FieldPath, Finding, Object, Rule

_TYPES: dict[str, tuple[str, Callable[[object], bool]]] = {
    "list": ("a list", lambda value: isinstance(value, list)),
    "mappings": (
        "a list of mappings",
        lambda value: isinstance(value, list) and all(type(x) is dict for x in value),
    ),
    "mapping": ("a mapping", lambda value: isinstance(value, dict)),
    "duration": (
        "a duration such as 30s, 5m or 1h30m",
        lambda value: promql.seconds(value) is not None or value == "" or "$" in str(value),
    ),
}


@cache
def types_by_part() -> dict[str, dict[str, str]]:
    """The type of each field, by the name of the part that has it."""
    parts = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
    result: dict[str, dict[str, str]] = {}
    for part, names_by_type in parts.items():
        result[part] = {}
        for field_type, names in names_by_type.items():
            result[part].update(dict.fromkeys(names.split(), field_type))
    return result


def mappings(parent: Any, key: str) -> list[tuple[int, Object]]:
    """Returns the mappings in the list under a key, with their indexes. Values of other types are left out."""
    items = parent.get(key) if isinstance(parent, dict) else None
    if not isinstance(items, list):
        return []
    return [(i, item) for i, item in enumerate(items) if isinstance(item, dict)]


def check(value: Object, part: str, at: FieldPath, rule: Rule) -> Iterator[Finding]:
    """Yields the unknown fields and the values of a wrong type in one part of a configuration."""
    types = types_by_part()[part]
    for name, below in value.items():
        if name not in types:
            is_discovery = part == "scrape job" and name.endswith("_sd_configs")
            if not is_discovery:
                yield _unknown_field(name, part, at / name, rule)
        elif below is not None and types[name] in _TYPES:
            expected, is_valid = _TYPES[types[name]]
            if not is_valid(below):
                message = f"{name} is not {expected}"
                yield rule.failed("wrong-type", at / name, message, f"write {expected}")


def _unknown_field(name: str, part: str, at: FieldPath, rule: Rule) -> Finding:
    message = f"{name} is not a field of a {part}"
    near = nearest(name, types_by_part()[part])
    if near is not None and _letters(near) == _letters(name):
        return rule.failed("unknown-field", at, message, f"write {near}", "error")

    # A field that is not another spelling of a known one may belong to a newer version.
    remedy = f"remove it, or write {near}" if near else "remove it"
    return rule.failed("unknown-field", at, message, remedy, "warning")


def _letters(name: str) -> str:
    return name.lower().replace("_", "").replace("-", "").removesuffix("s")
