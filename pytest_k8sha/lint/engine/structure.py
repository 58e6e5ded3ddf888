"""Checks values against a schema: what the API server would reject, or silently drop under default validation."""

from __future__ import annotations

import base64
import re
from collections.abc import Collection
from functools import lru_cache
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes import quantity, yaml_scalars
from pytest_k8sha.core.safety.free_text import SENSITIVE, redact_text
from pytest_k8sha.core.safety.redact import MASK
from pytest_k8sha.core.text import nearest, shorten
from pytest_k8sha.lint.engine.finding import Edit, Report, Rule
from pytest_k8sha.lint.engine.text_edits import replaced, wrapped

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node
    from pytest_k8sha.lint.engine.shapes import Shape

UNKNOWN = Rule(
    "CHL-010",
    "error",
    "A field that the schema does not have",
    "The CRDs prune unknown fields: with kubectl's default validation they are dropped, and the experiment does "
    "not do what the file says.",
    "remove the field or spell it as the schema does",
)
MISSING = Rule(
    "CHL-011",
    "error",
    "A required field is missing",
    "The API server rejects the object.",
    "add the field",
)
TYPE = Rule(
    "CHL-012",
    "error",
    "A value of the wrong type",
    "The API server rejects the object.",
    "write a value of the field's type",
    fix="puts a single word in a list where a list of strings is expected",
)
CHOICE = Rule(
    "CHL-013",
    "error",
    "A value that is not one of those allowed",
    "The API server rejects the object.",
    "write one of the allowed values",
    fix="writes the allowed value if only the case differs",
)
RANGE = Rule(
    "CHL-014",
    "error",
    "A number that is out of range",
    "The API server rejects the object.",
    "write a number in the range",
)
QUOTE = Rule(
    "CHL-015",
    "error",
    "A number or a boolean where a string is expected",
    "Percentages, counts and codes are often strings. Without quotes YAML reads a number, and the API server "
    "rejects the object.",
    "put the value in quotes",
    fix="puts the number in quotes, where it needs no unit",
)
UNQUOTE = Rule(
    "CHL-016",
    "error",
    "A string where a number or a boolean is expected",
    "The API server rejects the object.",
    "remove the quotes",
    fix="removes the quotes",
)
PATTERN = Rule(
    "CHL-017",
    "error",
    "A string that does not match the pattern of the CRD",
    "The API server rejects the object. Only CRDs given with --schemas have patterns.",
    "write a string that matches the pattern",
)
EMPTY = Rule(
    "CHL-018",
    "warning",
    "A field that is left empty",
    "An empty field is null, and null is dropped: the field has no effect.",
    "give the field a value or remove it",
)

# Matches a decimal number that means the same with and without quotes. 0644 does not: YAML reads it as octal.
_SAFE_NUMBER = re.compile(r"-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?\Z")

_FREE_TEXT = re.compile(
    r"(?:^|\.)(?:command|args|value|annotations|data|stringData|parameters|headers)(?:$|[.\[])"
)

_NAMES = {"text": "a string", "int": "an integer", "number": "a number", "bool": "true or false"}
_NAMES |= {"list": "a list", "map": "a mapping", "object": "a mapping", "bytes": "a base64 string"}
_NAMES |= {"int-or-text": "an integer or a string"}

_TYPES = {"bool": (bool,), "int": (int,)}
_is_quantity = lru_cache(maxsize=1024)(quantity.is_quantity)


def describe_value(node: Node) -> str:
    """Describes the type of a node for a message, and its value if that is harmless."""
    value = node.value
    if value is None or isinstance(value, dict | list) or shown(node) == MASK:
        return describe_type(node)
    if isinstance(value, str):
        return f"the string {value!r}"

    return f"{'true/false' if isinstance(value, bool) else 'the number'} {node.raw}"


def shown(node: Node) -> str:
    """Returns a scalar as a message may show it. In a field for free text, even a small number can be a password."""
    if _FREE_TEXT.search(node.field) or SENSITIVE.search(node.field.rpartition(".")[2]):
        return MASK
    return redact_text(node.value if isinstance(node.value, str) else node.raw, "value")


def describe_type(node: Node) -> str:
    """Like `describe_value`, without the value, which may be a secret."""
    names = {dict: "a mapping", list: "a list", str: "a string", bool: "true/false"}
    for value_type, name in names.items():
        if isinstance(node.value, value_type):
            return name
    return "nothing" if node.value is None else "a number"


def short(text: str) -> str:
    """Returns a text for a message, cut to 80 columns."""
    return shorten(text, 80)


def check(report: Report, node: Node, shape: Shape) -> None:
    """Reports the schema violations of ``node``, which must not be null."""
    kind = shape.type
    if kind == "text" and type(node.value) is str and not shape.allowed and not shape.pattern:
        return  # most values
    if kind == "any" or id(node) in report.explained:
        return
    if kind in {"object", "map"}:
        if not isinstance(node.value, dict):
            report.add(TYPE, node, f"expected a mapping, got {describe_value(node)}")
        elif kind == "map" and shape.items is not None:
            _check_members(report, list(node.value.values()), shape.items)
        else:
            _check_object(report, node, shape)
    elif kind == "list":
        if not isinstance(node.value, list):
            edits = _as_list(node) if shape.items is not None and shape.items.type == "text" else ()
            report.add(TYPE, node, f"expected a list, got {describe_value(node)}", edits=edits)
        elif shape.items is not None:
            _check_members(report, node.value, shape.items)
    else:
        _check_scalar(report, node, shape)


def _check_members(report: Report, nodes: list[Node], shape: Shape) -> None:
    for node in nodes:
        if node.value is None:  # dropping it would change a selector, and a list is rejected
            report.add(EMPTY, node, "it has no value", key=True, severity="error")
        else:
            check(report, node, shape)


def _check_object(report: Report, node: Node, shape: Shape) -> None:
    fields = shape.fields
    for name, below in node.value.items():
        if name not in fields:
            if not shape.open and id(below) not in report.explained:
                _report_unknown(report, below, name, shape, node.entries)
        elif below.value is not None:
            check(report, below, fields[name])
        elif id(below) not in report.explained:
            report.add(EMPTY, below, "it has no value, so it has no effect", key=True)

    if shape.required:
        for name in sorted(shape.required):
            child = node.value.get(name)
            if (child is None or child.value is None) and (id(node), name) not in report.excused:
                choices = shape.fields[name].allowed if name in shape.fields else ()
                allowed = f": one of {', '.join(choices)}" if choices else ""
                report.add(
                    MISSING, node, f"{name!r} is missing", key=True, remedy=f"write {name}{allowed}"
                )


def _report_unknown(
    report: Report, node: Node, name: str, shape: Shape, siblings: Collection[str]
) -> None:
    near = nearest(name, [field for field in shape.fields if field not in siblings])
    parent = node.field.rpartition(".")[0] or "the object"
    hint = f"; the nearest field is {near!r}" if near else ""
    remedy = f"remove it; fields of {parent}: {', '.join(sorted(shape.fields)) or 'none'}"
    remedy = f"write {near!r}" if near else remedy
    report.add(UNKNOWN, node, f"not a field of {report.api}{hint}", key=True, remedy=remedy)


def _check_scalar(report: Report, node: Node, shape: Shape) -> None:
    value = node.value
    kind = shape.type
    is_bool = type(value) is bool
    is_number = type(value) is int or type(value) is float
    if kind in {"text", "bytes"}:
        if isinstance(value, str):
            _check_text(report, node, value, shape)
        elif is_bool or is_number:
            _report_unquoted(report, node, report.units.get(node.name, "") if is_number else "")
        else:
            report.add(TYPE, node, f"expected a string, got {describe_value(node)}")
    elif kind == "quantity":
        if not (is_number or isinstance(value, str)) or not _is_quantity(value):
            message = f"expected a quantity such as 500m or 1Gi, got {describe_value(node)}"
            report.add(TYPE, node, message)
    elif kind == "int-or-text":
        if not isinstance(value, str | int) or is_bool:
            report.add(TYPE, node, f"expected {_NAMES[kind]}, got {describe_value(node)}")
    elif type(value) in _TYPES.get(kind, (int, float)):
        _check_range(report, node, shape)
    else:
        message = f"expected {_NAMES[kind]}, got {describe_value(node)}"
        if isinstance(value, str) and _is_quoted(value, kind):
            remedy = UNQUOTE.remedy if shown(node) == MASK else f"write {value}"
            report.add(UNQUOTE, node, message, edits=replaced(node, value), remedy=remedy)
        else:
            report.add(TYPE, node, message)


def _report_unquoted(report: Report, node: Node, unit: str) -> None:
    """Reports a number or a boolean in place of a string. ``unit`` is the one to suggest, if it needs one."""
    if shown(node) == MASK:
        remedy = "put the value in quotes, with a unit" if unit else QUOTE.remedy
    else:
        remedy = f'write "{node.raw}{unit}", or another unit' if unit else f'write "{node.raw}"'

    edits = replaced(node, f'"{node.raw}"') if _SAFE_NUMBER.match(node.raw) and not unit else ()
    message = f"expected a string, got {describe_value(node)}"
    report.add(QUOTE, node, message, edits=edits, remedy=remedy)


def _check_text(report: Report, node: Node, value: str, shape: Shape) -> None:
    if shape.type == "bytes":
        try:
            base64.b64decode(value, validate=True)
        except ValueError:
            report.add(TYPE, node, "expected a base64 string, got another string")
    elif shape.allowed and value not in shape.allowed:
        matches = [a for a in shape.allowed if a.lower() == value.lower()]
        edits = replaced(node, _as_yaml_string(matches[0])) if len(matches) == 1 else ()
        near = nearest(value, shape.allowed)
        hint = f"; did you mean {near!r}?" if near else ""
        message = f"{shown(node)!r} is not one of {', '.join(shape.allowed)}{hint}"
        report.add(CHOICE, node, message, edits=edits)
    elif shape.pattern and not re.search(shape.pattern, value):
        report.add(PATTERN, node, f"{shown(node)!r} does not match {shape.pattern}")


def _as_yaml_string(word: str) -> str:
    """Quotes a word such as ``Off``, which kubectl would read as false."""
    return f'"{word}"' if yaml_scalars.needs_quotes(word) else word


def _check_range(report: Report, node: Node, shape: Shape) -> None:
    """Reports a number that is outside the bounds of its schema."""
    bounds = []
    is_outside = False
    if shape.low is not None and shape.above:
        bounds.append(f"more than {shape.low:g}")
        is_outside = node.value <= shape.low
    elif shape.low is not None:
        bounds.append(f"at least {shape.low:g}")
        is_outside = node.value < shape.low

    if shape.high is not None:
        bounds.append(f"at most {shape.high:g}")
        is_outside = is_outside or node.value > shape.high

    if is_outside:
        report.add(RANGE, node, f"{node.raw} is out of range: {' and '.join(bounds)}")


def _is_quoted(value: str, kind: str) -> bool:
    """Whether a string would be a value of the type ``kind`` without its quotes."""
    if kind == "bool":
        return value in {"true", "false"}
    return bool(_SAFE_NUMBER.match(value)) and (kind == "number" or "." not in value)


def _as_list(node: Node) -> tuple[Edit, ...]:
    """Turns a single word ``x`` into ``[x]``. Several words may be several items, and a bracket would end the list."""
    if isinstance(node.value, str) and not re.search(r"[\s,;\[\]{}]", node.value):
        return wrapped(node)
    return ()
