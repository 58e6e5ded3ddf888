"""The order in which the parts of the result get their rows."""

from __future__ import annotations

from pytest_k8sha.results.terminal.screen import ScreenSection, cut

ESSENTIAL = 0
ENTRY = 1
EXPLANATION = 2
EXTRA = 4
"""Leaves a priority free for the longer versions of a what-if answer."""


def status(text: str, limit: int = 2, *, suffix: str = "") -> ScreenSection:
    """Returns a line that always gets one row, and up to ``limit`` if there is room."""
    return ScreenSection(
        [(ESSENTIAL, [cut(text, 1, suffix)]), (EXPLANATION, [cut(text, limit, suffix)])]
    )
