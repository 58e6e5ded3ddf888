"""Keeps the page of pytest-html within reach, for a run that turns out to use the plugin.

pytest-html asks for its columns before the collection. Without an option of ours, the plugin is activated after that.
"""

from __future__ import annotations

from typing import Any

import pytest

NAME = "k8sha-html-page"


class PageReference:
    """``page`` is pytest-html's data of the page. It is None until the session starts."""

    page: Any = None

    @pytest.hookimpl(optionalhook=True)
    def pytest_html_report_title(self, report: Any) -> None:
        self.page = report
