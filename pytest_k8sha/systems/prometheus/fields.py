"""Applies the linter's schema check to one part of a configuration, such as a scrape job. See ``fields.yaml``."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from os.path import commonprefix
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.text import nearest
from pytest_k8sha.core.yaml_io.tree import Node
from pytest_k8sha.lint.engine import structure
from pytest_k8sha.lint.engine.finding import Report
from pytest_k8sha.lint.engine.shapes import Shape, read_bundle
from pytest_k8sha.systems.prometheus import promql

if TYPE_CHECKING:
    from pytest_k8sha.extension import FieldPath, Finding, Object, Rule


@cache
def shapes() -> dict[str, Shape]:
    """Returns the shape of each part by its name."""
    text = Path(__file__).with_suffix(".yaml").read_text(encoding="utf-8")
    return read_bundle(yaml_io.load(text, scalars="k8sha")).kinds


def mappings(parent: Any, key: str) -> list[tuple[int, Object]]:
    """Returns the mappings in the list under a key, with their indexes. Values of other types are left out."""
    items = parent.get(key) if isinstance(parent, dict) else None
    if not isinstance(items, list):
        return []
    return [(i, item) for i, item in enumerate(items) if isinstance(item, dict)]


def check(value: Object, part: str, at: FieldPath, rule: Rule) -> Iterator[Finding]:
    """Yields the unknown fields and the values of a wrong type in one part of a configuration."""
    shape = shapes()[part]
    nodes = {}
    for name, below in value.items():
        if name in shape.fields and shape.fields[name].type == "duration":
            if not _is_duration(below):
                yield _wrong_type(name, "a duration such as 30s, 5m or 1h30m", at, rule)
        elif name in shape.fields or not _is_discovery(name, part):
            nodes[name] = _as_node(name, below)

    report = Report("")
    structure.check(report, Node(nodes, "", (0, 0), (0, 0)), shape)
    for name in dict.fromkeys(each.field for each in report.findings if each.severity == "error"):
        if name not in shape.fields:
            yield _unknown_field(name, part, at / name, rule)
        elif shape.fields[name].items:
            yield _wrong_type(name, "a list of mappings", at, rule)
        else:
            expected = "a list" if shape.fields[name].type == "list" else "a mapping"
            yield _wrong_type(name, expected, at, rule)


def _as_node(field: str, value: Any) -> Node:
    """Returns a field for the schema check. A mapping in it is another part, so its fields are left out."""
    if isinstance(value, list):
        value = [_as_node(field, item) for item in value]
    return Node({} if isinstance(value, dict) else value, field, (0, 0), (0, 0))


def _is_discovery(name: str, part: str) -> bool:
    """Whether a field configures a service discovery. Most releases add one, so they are not all listed."""
    return part == "scrape job" and name.endswith("_sd_configs")


def _is_duration(value: object) -> bool:
    return value in (None, "") or "$" in str(value) or promql.seconds(value) is not None


def _wrong_type(name: str, expected: str, at: FieldPath, rule: Rule) -> Finding:
    return rule.failed("wrong-type", at / name, f"{name} is not {expected}", f"write {expected}")


def _unknown_field(name: str, part: str, at: FieldPath, rule: Rule) -> Finding:
    message = f"{name} is not a field of a {part}"
    near = nearest(name, shapes()[part].fields)
    if near is not None and _is_misspelling(name, near):
        return rule.failed("unknown-field", at, message, f"write {near}", "error")

    # A field that is not a misspelling of a known one may belong to a newer version.
    remedy = f"remove it, or write {near}" if near else "remove it"
    return rule.failed("unknown-field", at, message, remedy, "warning")


def _is_misspelling(name: str, known: str) -> bool:
    """Whether two names differ only in style, and by at most one added, missing, changed or swapped letter."""
    written, meant = _letters(name), _letters(known)
    shared = len(commonprefix([written, meant]))  # noqa: RUF071
    written, meant = written[shared:], meant[shared:]

    is_added = written[1:] == meant
    is_missing = written == meant[1:]
    is_changed = written[1:] == meant[1:]
    is_swapped = written[:2] == meant[:2][::-1] and written[2:] == meant[2:]
    return is_added or is_missing or is_changed or is_swapped


def _letters(name: str) -> str:
    return name.lower().replace("_", "").replace("-", "").removesuffix("s")
