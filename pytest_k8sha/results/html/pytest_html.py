"""Renders the parts that the plugin adds to the page of pytest-html, with the drawings of the report."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.results import fields
from pytest_k8sha.results.html import rendering
from pytest_k8sha.results.html.user_tests import UserTest, is_user_test
from pytest_k8sha.results.model import Result

_UNFOLD_PASSED = (
    ".passed .extras-row.hidden:has(.k8sha-test){display:table-row}"
    ".passed .extras-row.hidden .logwrapper{display:none}"
)
"""pytest-html folds the details of a passed test. With these rules it folds only the log."""


def read_result(data: Mapping[str, Any]) -> Result:
    """Reads a result from its record line, without the findings, of which a check can have thousands."""
    return fields.read(Result, {**data, "findings": [], "run": ""})


def details(result: Result) -> str:
    """Returns a test's cause of failure, timelines and short tables as HTML. Empty if it has none of them."""
    test = UserTest(result)

    # The log of a check, and that of a skipped test, already begin with the cause.
    has_traceback = not result.check and result.verdict is not Verdict.NOT_EVALUATED
    cause = test.cause if has_traceback else ""

    if not (cause or test.charts or test.tables):
        return ""
    return rendering.template("pytest_html/result.html.j2").render(test=test, cause=cause)


def anchor(result: Result) -> str:
    """Returns the place of a result in the report."""
    if result.check:
        return f"check-{result.check}"
    return UserTest(result).anchor if is_user_test(result) else "searches"


def style(*, unfold_passed: bool) -> str:
    """Returns the style element that `details` needs once on the page."""
    names = ("timeline.css", "pytest_html/style.css")
    rules = [(rendering.TEMPLATES / name).read_text("utf-8") for name in names]
    if unfold_passed:
        rules.append(_UNFOLD_PASSED)
    return f"<style>{''.join(rules)}</style>"
