"""Masks secrets in what pytest reports of a test: tracebacks, captured output and properties.

The terminal, JUnit XML and other plugins all read the same report object.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import pytest

_TEXTS = frozenset(
    {"reason", "unfinished", "tables", "subject", "seen", "rule", "remedy", "name", "cause"}
)
_TEXTS |= {"object", "related", "location", "replay", "no_fix_reason", "title", "caused_by"}
"""The fields of a result, and of a finding, whose text comes from the test."""
_TIMELINE_TEXTS = frozenset({"subject", "target", "broken", "name", "said", "reason"})
"""The same for a timeline, which quotes the errors of requests and writes."""
_NOT_TEXT = frozenset({"path", "style"})
"""The attributes of pytest's traceback objects that pytest evaluates."""


def mask_report(
    report: pytest.TestReport, mask: Callable[[str], str], *, traceback: bool = True
) -> None:
    """Masks secrets in the report in place, so that its traceback keeps its structure."""
    if traceback and isinstance(report.longrepr, tuple):  # a skip
        path, line, message = report.longrepr
        report.longrepr = (path, line, mask(message))
    elif traceback:
        report.longrepr = _masked(report.longrepr, mask)

    report.sections = [(title, mask(text)) for title, text in report.sections]

    properties = []
    for name, value in report.user_properties:
        is_from_result = name.startswith("k8sha.")  # which is masked separately
        properties.append((name, value if is_from_result else _masked(value, mask)))
    report.user_properties = properties

    reason = getattr(report, "wasxfail", None)
    if isinstance(reason, str):
        report.wasxfail = mask(reason)


def mask_result(result: dict[str, Any], mask: Callable[[str], str]) -> None:
    """Masks secrets in the result of a user's test, in place."""
    for record in (result, *result["findings"]):
        record.update({key: _masked(record[key], mask) for key in _TEXTS & record.keys()})

    for timeline in result.get("timelines", ()):
        parts = [timeline]
        for key in ("faults", "windows", "objective"):
            parts += timeline.get(key, ())
        for part in parts:
            part.update({key: _masked(part[key], mask) for key in _TIMELINE_TEXTS & part.keys()})


def _masked(value: Any, mask: Callable[[str], str]) -> Any:
    """Returns the value with each text in it masked. The objects of a traceback are changed in place."""
    if isinstance(value, str):
        return mask(value)
    if isinstance(value, dict):
        return {key: _masked(item, mask) for key, item in value.items()}
    if type(value) in {list, tuple}:
        return type(value)(_masked(item, mask) for item in value)

    is_traceback_part = type(value).__module__.startswith(("_pytest.", "pytest_k8sha.plugin."))
    if is_traceback_part and hasattr(value, "__dict__"):
        attributes = vars(value)
        for name in attributes.keys() - _NOT_TEXT:
            attributes[name] = _masked(attributes[name], mask)
    return value
