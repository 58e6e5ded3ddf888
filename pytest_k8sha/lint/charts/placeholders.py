"""Stands in for the values that the user of a chart supplies."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from pytest_k8sha.lint.charts.chart_files import VALUES, Files, is_template

ValuePath = tuple[str, ...]

PLACEHOLDER = "x"
_STRING = r'"(?:\\.|[^"\\])*"|`[^`]*`'
_ACTION = re.compile(r"\{\{.*?\}\}", re.DOTALL)
# Matches a call of `fail`, or of `required` with its message. Strings are matched too, so that their text is
# skipped.
_CALL = re.compile(
    rf"{_STRING}|(?<![\w.$])(?:(?P<fail>fail)\b|(?P<required>required)\b(?P<message> +(?:{_STRING}))?)"
)
_CONDITION = re.compile(r"\{\{-?\s*(?:if|else|with|range)\b")
_VALUE = re.compile(r"\.Values((?:\.\w+)+)")


def without_requirements(
    files: Files, *, placeholder: bool = True, keep_fail: bool = False
) -> Files:
    """Returns a chart in which ``required`` and ``fail`` do not stop helm. For a missing value, ``required`` returns a
    ``placeholder``, or else nothing."""

    def replaced(call: re.Match[str]) -> str:
        # Padding keeps the columns, so that an error elsewhere stays exactly the same.
        if call["required"] and call["message"] and placeholder:
            return f'default "{PLACEHOLDER}"'.ljust(len(call[0]))
        if call["required"]:
            # `and MESSAGE VALUE` returns the value.
            return "and".ljust(len("required")) + (call["message"] or "")
        if call["fail"] and not keep_fail:
            return 'and ""'
        return call[0]

    copy = dict(files)
    for path, content in files.items():
        template = content.decode(errors="surrogateescape")
        if is_template(files, path):
            template = _ACTION.sub(lambda action: _CALL.sub(replaced, action[0]), template)
        elif path.name == VALUES.name:
            # `tpl` renders such values; a quote could end their YAML string.
            template = _ACTION.sub(
                lambda action: re.sub(r"(?<![\w.$])required ", "and ", action[0]), template
            )
        copy[path] = template.encode(errors="surrogateescape")
    return copy


def values_in(text: str) -> set[ValuePath]:
    """Returns the values that a part of a template names."""
    return {tuple(path.split(".")[1:]) for path in _VALUE.findall(text)}


def required_values(templates: Iterable[str]) -> set[ValuePath]:
    """Returns the values that templates name in an action that calls ``required``."""
    actions = [action for template in templates for action in _ACTION.findall(template)]
    return values_in(" ".join(action for action in actions if re.search(r"\brequired\b", action)))


def printed_values(templates: Iterable[str]) -> set[ValuePath]:
    """Returns the values that templates use outside of conditions. Setting one cannot turn off a broken branch."""
    actions = [action for template in templates for action in _ACTION.findall(template)]
    conditions = [action for action in actions if _CONDITION.match(action)]
    return values_in(" ".join(actions)) - values_in(" ".join(conditions))


def empty_values(values: Mapping[str, Any], above: ValuePath = ()) -> Iterator[ValuePath]:
    """Yields the values that a chart declares without a default."""
    for key, value in values.items():
        if value in (None, "", [], {}):
            yield (*above, key)
        elif isinstance(value, dict):
            yield from empty_values(value, (*above, key))


def set_to(value: str | None, paths: Iterable[ValuePath]) -> dict[str, Any]:
    """Returns values in which each path has ``value``. None makes helm remove the default."""
    values: dict[str, Any] = {}
    for path in sorted(paths, key=len, reverse=True):  # if both a.b and a are named, a is a mapping
        parent = values
        for key in path[:-1]:
            parent = parent.setdefault(key, {})
        parent.setdefault(path[-1], value)
    return values
