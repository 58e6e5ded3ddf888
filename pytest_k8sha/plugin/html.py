"""Adds verdict, check and cluster columns to pytest-html. Escapes all text, which pytest-html does not do."""

from __future__ import annotations

from html import escape
from typing import Any

import pytest

from pytest_k8sha.plugin.pytest_reports import DIAGNOSTICS

COLUMNS = (("Verdict", "k8sha.verdict"), ("Check", "k8sha.check"), ("Cluster", "k8sha.cluster"))


class Html:
    """The pytest-html hooks. Registered if pytest-html is installed and this plugin is in use."""

    @pytest.hookimpl(optionalhook=True)
    def pytest_html_results_table_header(self, cells: list[str]) -> None:
        for offset, (title, key) in enumerate(COLUMNS):
            name = key.rpartition(".")[2]
            cells.insert(1 + offset, f'<th class="sortable" data-column-type="{name}">{title}</th>')

    @pytest.hookimpl(optionalhook=True)
    def pytest_html_results_table_row(self, report: Any, cells: list[str]) -> None:
        properties = dict(getattr(report, "user_properties", ()))  # collection reports have none
        for offset, (_, key) in enumerate(COLUMNS):
            name = key.rpartition(".")[2]
            cells.insert(
                1 + offset, f'<td class="col-{name}">{escape(str(properties.get(key, "")))}</td>'
            )

    @pytest.hookimpl(optionalhook=True)
    def pytest_html_results_table_html(self, report: Any, data: list[str]) -> None:
        """Adds the objects and logs of the test's namespaces to the log of a failed test."""
        diagnostics = dict(getattr(report, "user_properties", ())).get(DIAGNOSTICS)
        if diagnostics:
            data.append(f"\n--- the cluster ---\n{escape(str(diagnostics))}")
