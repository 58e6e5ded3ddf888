"""Finds the labels that the code of an admission policy reads, in CEL, JMESPath or Rego.

The code is not evaluated. Each label is only a candidate for an exemption, on which a dry run decides.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

_KEY = r"""["'](?P<quoted>(?:[a-z0-9.-]+/)?[A-Za-z0-9](?:[\w.-]*[A-Za-z0-9])?)["']"""
_READS = (
    # labels['KEY'], labels[?'KEY'], labels."KEY", labels.KEY and labels.?KEY
    re.compile(
        rf"(?P<owner>[\w.?]*)\blabels(?:\.orValue\(\{{\}}\))?"
        rf"(?:[\[.]\??{_KEY}|\.\??(?P<plain>[A-Za-z]\w*)\b(?!\())"
    ),
    # 'KEY' in object.metadata.labels
    re.compile(rf"{_KEY}\s+in\s+(?P<owner>[\w.?]*)\blabels\b"),
)
_VALUE = r"[A-Za-z0-9](?:[\w.-]{0,61}[A-Za-z0-9])?"
_COMPARISON = re.compile(rf"""(?:\.orValue\(\S*\))?\s*[!=]=\s*["']({_VALUE})["']""")
_USUAL_VALUE = "true"


def referenced_labels(code: Any) -> Iterator[tuple[str, str]]:
    """Yields the key of each label of the object that any text in ``code`` reads, with a value to try."""
    if isinstance(code, str):
        yield from _in_expression(code, _USUAL_VALUE)
    elif isinstance(code, list):
        for item in code:
            yield from referenced_labels(item)
    elif isinstance(code, dict) and isinstance(code.get("key"), str):
        # A condition has the expression and what it is compared with in separate fields.
        compared = code.get("value")
        for value in compared if isinstance(compared, list) else [compared]:
            is_label_value = isinstance(value, str) and re.fullmatch(_VALUE, value)
            yield from _in_expression(code["key"], str(value) if is_label_value else _USUAL_VALUE)
    elif isinstance(code, dict):
        yield from referenced_labels(list(code.values()))


def _in_expression(expression: str, default: str) -> Iterator[tuple[str, str]]:
    for pattern in _READS:
        for match in pattern.finditer(expression):
            # The labels of a namespace are not set by the author of an object.
            if match["owner"].startswith("namespaceObject"):
                continue

            key = match["quoted"] or match["plain"]
            comparison = _COMPARISON.match(expression[match.end() :].removeprefix("]"))
            yield key, comparison[1] if comparison else default
