"""Evaluates the ``matchConditions`` of a webhook for a request that is only partly known.

A read-only check cannot ask the API server, so this module covers the part of CEL that such conditions commonly use:
field access, ``has``, ``in``, ``==``, ``!=``, ``!``, ``&&``, ``||``, ``exists``, ``all``, ``startsWith``, ``endsWith``,
``contains``, and the order of integers. These have Python's grammar once the logical operators are renamed. Nothing is
executed. Everything else, and every evaluation error, is unknown.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from functools import lru_cache
from operator import ge, gt, le, lt
from typing import Any

LONGEST = 4096
"""The maximum length of an expression. The result of a longer one is unknown."""

# String literals are matched first, so that an operator inside one stays as it is.
_TOKEN = re.compile(r"""'[^'\\]*'|"[^"\\]*"|&&|\|\||!=|!|\s+""")
_OPERATORS = {"&&": " and ", "||": " or ", "!": "~"}
"""``~`` binds as tightly as CEL's ``!``; ``not`` does not."""
_CONSTANTS = {"true": True, "false": False, "null": None}
_ORDERS = {ast.Lt: lt, ast.LtE: le, ast.Gt: gt, ast.GtE: ge}
_STRING_FUNCTIONS = {
    "startsWith": str.startswith,
    "endsWith": str.endswith,
    "contains": str.__contains__,
}


class Partial(dict[str, Any]):
    """A mapping that may have more keys than these."""


class _UnknownError(Exception):
    """The value cannot be determined."""


def evaluate(expression: str, variables: Mapping[str, Any]) -> bool | None:
    """The result of an expression; None if it is unknown."""
    tree = _parse(expression)
    try:
        if not tree:
            return None
        return _truth(tree, {**_CONSTANTS, **variables})
    except RecursionError:
        return None


def bind(definitions: Iterable[Mapping[str, str]], variables: Mapping[str, Any]) -> dict[str, Any]:
    """Add the ``variables`` that an admission policy defines. Those whose value is unknown stay undefined."""
    scope: dict[str, Any] = {**_CONSTANTS, **variables, "variables": Partial()}
    for definition in definitions:
        tree = _parse(definition["expression"])
        if tree:
            with suppress(_UnknownError, LookupError, TypeError, RecursionError):
                scope["variables"][definition["name"]] = _value(tree, scope)
    return scope


def all_of(results: Iterable[bool | None]) -> bool | None:
    """False if one result is False, even if others are unknown."""
    values = set(results)
    if False in values:
        return False
    return None if None in values else True


def any_of(results: Iterable[bool | None]) -> bool | None:
    """True if one result is True, even if others are unknown."""
    values = set(results)
    if True in values:
        return True
    return None if None in values else False


@lru_cache(maxsize=1024)
def _parse(expression: str) -> ast.expr | None:
    """Translates CEL to a Python syntax tree. Returns None for an expression that is not supported."""
    if len(expression) > LONGEST or "\\" in expression:
        return None

    source = _TOKEN.sub(
        lambda match: " " if match[0].isspace() else _OPERATORS.get(match[0], match[0]), expression
    )
    try:
        return ast.parse(source.strip(), mode="eval").body
    except SyntaxError, ValueError, RecursionError, MemoryError:
        return None


def _truth(node: ast.expr, variables: Mapping[str, Any]) -> bool | None:
    """Returns the Boolean value of a node; None if it is unknown or of another type."""
    try:
        value = _value(node, variables)
    except _UnknownError, LookupError, TypeError:
        return None
    return value if isinstance(value, bool) else None


def _require(result: bool | None) -> bool:  # noqa: FBT001
    if result is None:
        raise _UnknownError
    return result


def _has(container: Any, key: Any) -> bool:
    """Whether a map or list contains a key. A key that a `Partial` lacks is unknown, not absent."""
    if not isinstance(container, dict | list) or (
        isinstance(container, Partial) and key not in container
    ):
        raise _UnknownError
    return key in container


def _value(node: ast.expr, variables: Mapping[str, Any]) -> Any:
    """Evaluates a node. Raises `_UnknownError`, `LookupError` or `TypeError` if its value is unknown."""
    match node:
        case ast.Constant(value):
            return value
        case ast.Name(name):
            return variables[name]
        case ast.List(items):
            return [_value(item, variables) for item in items]
        case ast.Attribute(parent, key):
            return _value(parent, variables)[key]
        case ast.Subscript(parent, index):
            return _value(parent, variables)[_value(index, variables)]
        case ast.UnaryOp(ast.Invert(), operand):
            return not _require(_truth(operand, variables))
        case ast.BoolOp(operator, operands):
            combine = all_of if isinstance(operator, ast.And) else any_of
            return _require(combine(_truth(operand, variables) for operand in operands))
        case ast.Compare(left, [ast.In()], [right]):
            return _has(_value(right, variables), _value(left, variables))
        case ast.Compare(left, [ast.Eq() | ast.NotEq() as comparison], [right]):
            is_equal = _value(left, variables) == _value(right, variables)
            return is_equal if isinstance(comparison, ast.Eq) else not is_equal
        case ast.Compare(left, [order], [right]):
            # int.__index__ raises TypeError for anything but an integer.
            return _ORDERS[type(order)](
                *(int.__index__(_value(side, variables)) for side in (left, right))
            )
        case ast.Call(ast.Name("has"), [ast.Attribute(parent, key)]):
            return _has(_value(parent, variables), key)
        case ast.Call(
            ast.Attribute(parent, "exists" | "all" as macro), [ast.Name(name), predicate]
        ):
            items = _value(parent, variables)
            results = [_truth(predicate, {**variables, name: item}) for item in items]
            if isinstance(items, Partial):
                results.append(None)  # for the keys that are not known
            combine = all_of if macro == "all" else any_of
            return _require(combine(results))
        case ast.Call(ast.Attribute(parent, function), [argument]):
            return _STRING_FUNCTIONS[function](
                _value(parent, variables), _value(argument, variables)
            )

    raise _UnknownError
