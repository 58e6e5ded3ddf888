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
_TEXTS |= {"object", "related", "location"}
"""The fields of a result, and of a finding, whose text comes from the test."""
_NOT_TEXT = frozenset({"path", "style"})
"""The attributes of pytest's traceback objects that pytest evaluates."""


def mask_report(
    report: pytest.TestReport, mask: Callable[[str], str], *, traceback: bool = True
) -> None:
    """Masks secrets in the report in place, so that its traceback keeps its structure."""
    if isinstance(report.longrepr, tuple):  # a skip: path, line and reason
        report.longrepr = (
            (*report.longrepr[:2], mask(report.longrepr[2])) if traceback else report.longrepr
        )
    elif traceback:
        report.longrepr = _masked(report.longrepr, mask)

    report.sections = [(title, mask(text)) for title, text in report.sections]
    report.user_properties = [
        (name, value if name.startswith("k8sha.") else _masked(value, mask))
        for name, value in report.user_properties
    ]
    reason = getattr(report, "wasxfail", None)
    if isinstance(reason, str):
        report.wasxfail = mask(reason)


def mask_result(result: dict[str, Any], mask: Callable[[str], str]) -> None:
    """Masks secrets in the result of a user's test, in place."""
    for record in (result, *result["findings"]):
        record.update({key: _masked(record[key], mask) for key in _TEXTS & record.keys()})


def _masked(value: Any, mask: Callable[[str], str]) -> Any:
    if isinstance(value, str):
        return mask(value)
    if isinstance(value, dict):
        return {key: _masked(item, mask) for key, item in value.items()}
    if type(value) in {list, tuple}:
        return type(value)(_masked(item, mask) for item in value)
    if type(value).__module__.startswith(("_pytest.", "pytest_k8sha.plugin.")) and hasattr(
        value, "__dict__"
    ):
        vars(value).update(
            {
                name: _masked(item, mask)
                for name, item in vars(value).items()
                if name not in _NOT_TEXT
            }
        )
    return value
