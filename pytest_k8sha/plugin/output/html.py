"""Adds verdicts, clusters, timelines and links to pytest-html. Escapes all text, which pytest-html does not do."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from html import escape
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

import pytest
from pytest_html import extras
from pytest_metadata.plugin import metadata_key

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.text import plural
from pytest_k8sha.plugin.output import html_page
from pytest_k8sha.plugin.output.pytest_reports import DIAGNOSTICS
from pytest_k8sha.results.html import pytest_html as parts

if TYPE_CHECKING:
    from pytest_k8sha.plugin.recording.results import Results

COLUMNS = (("Verdict", "k8sha.verdict"), ("Check", "k8sha.check"), ("Cluster", "k8sha.cluster"))
_RESULT = re.compile(r'<td class="col-result">(Failed|Error)</td>')
_INCONCLUSIVE = r'<td class="col-result" hidden>\1</td><td class="col-result">Inconclusive</td>'
_CLUSTERS = "Clusters"
"""The row of the table Environment."""


def register(results: Results) -> None:
    """Registers the hooks for a run with ``--html``, and has the report written that the page links to."""
    config = results.session.config
    name = os.path.expandvars(config.option.htmlpath)  # as pytest-html does
    path = config.invocation_params.dir / Path(name).expanduser()
    results.html_page = path
    results.session.remove_earlier(path)

    columns = Html()
    config.pluginmanager.register(columns, "k8sha-html")
    config.pluginmanager.register(HtmlDetails(results, path), "k8sha-html-details")

    reference: Any = config.pluginmanager.get_plugin(html_page.NAME)
    if reference and reference.page:
        columns.pytest_html_results_table_header(reference.page.table_header)
        # A file that could not be collected may have its row already.
        for rows in reference.page.data["tests"].values():
            for row in rows:
                row["resultsTableRow"][1:1] = ["<td></td>"] * len(COLUMNS)


class Html:
    """The columns of the table, and the diagnostics in the log."""

    @pytest.hookimpl(optionalhook=True)
    def pytest_html_results_table_header(self, cells: list[str]) -> None:
        for offset, (title, key) in enumerate(COLUMNS):
            name = key.rpartition(".")[2]
            cells.insert(1 + offset, f'<th class="sortable" data-column-type="{name}">{title}</th>')

    @pytest.hookimpl(optionalhook=True)
    def pytest_html_results_table_row(self, report: Any, cells: list[str]) -> None:
        properties = dict(getattr(report, "user_properties", ()))  # collection reports have none
        properties.setdefault("k8sha.cluster", properties.get("k8sha.clusters", ""))
        if not cells:  # another plugin has removed the row
            return

        # The parameters in a test's name can contain anything.
        start = '<td class="col-testId">'
        for index, cell in enumerate(cells):
            if str(cell).startswith(start):
                cells[index] = cell.replace(start + report.nodeid, start + escape(report.nodeid))

        # The page filters by the text of this cell, and hides a row with an outcome that it does not know.
        if properties.get("k8sha.verdict") == Verdict.INCONCLUSIVE:
            cells[0] = _RESULT.sub(_INCONCLUSIVE, str(cells[0]))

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


class HtmlDetails:
    """The timelines, the clusters and the links to the report. Under xdist, the controller adds them."""

    def __init__(self, results: Results, page: Path) -> None:
        self._results = results
        self._page = page
        self._is_interrupted = False

    def pytest_keyboard_interrupt(self) -> None:
        self._is_interrupted = True

    def pytest_runtest_logreport(self, report: Any) -> None:
        data = getattr(report, "k8sha", None)
        if data is None:
            return

        result = parts.read_result(data)
        report.extras = list(getattr(report, "extras", ()))

        details = parts.details(result)
        if details:
            report.extras.append(extras.html(details))

        link = self._link()
        if link:
            report.extras.append(extras.url(f"{link}#{quote(parts.anchor(result))}", "report"))

    @pytest.hookimpl(optionalhook=True)
    def pytest_html_results_summary(self, prefix: list[str]) -> None:
        """Called once, when the tests have run and before their clusters are deleted."""
        config = self._results.session.config
        self._name_clusters(config)
        prefix.append(parts.style(unfold_passed=config.getini("render_collapsed") == "passed"))
        self._label_inconclusive(config)
        if self._is_interrupted:
            prefix.append(
                "<p><b>The run did not finish.</b> Only the tests that ended are listed.</p>"
            )

        link = self._link()
        if link:
            prefix.append(
                f'<p>The <a class="k8sha-report" href="{link}">k8sha report</a> '
                "has the problems, their remedies and all measurements.</p>"
            )

    def _label_inconclusive(self, config: pytest.Config) -> None:
        """pytest-html has no count or filter for inconclusive tests, and includes them in its own."""
        reference: Any = config.pluginmanager.get_plugin(html_page.NAME)
        verdicts = {result["verdict"] for result in self._results.results}
        if Verdict.INCONCLUSIVE in verdicts and reference and reference.page:
            for outcome in ("failed", "error"):
                reference.page.outcomes[outcome]["label"] += " or inconclusive"

    def _link(self) -> str:
        """Returns the report's address relative to the page. Empty if the run writes no report."""
        report = self._results.planned_report
        if report is None:
            return ""
        return quote(os.path.relpath(report, self._page.parent))

    def _name_clusters(self, config: pytest.Config) -> None:
        # pytest-html applies this list only to the rows that exist when the session starts.
        patterns = config.getini("environment_table_redact_list")
        if any(re.match(pattern, _CLUSTERS) for pattern in patterns):
            return

        clusters = {}
        for name in self._results.session.names:
            facts = self._results.facts_of(name) | self._results.unusable.get(name, {})
            if facts:
                clusters[escape(name)] = escape(_describe(facts))

        if clusters:
            config.stash[metadata_key][_CLUSTERS] = clusters


def _describe(facts: Mapping[str, Any]) -> str:
    """Returns a text such as ``Kubernetes v1.34.3, kind, 3 nodes``."""
    words = []
    if facts.get("version"):
        words.append(f"Kubernetes {facts['version']}")
    if facts.get("provider"):
        words.append(facts["provider"])
    if facts.get("nodes"):
        words.append(plural(facts["nodes"], "node"))
    if facts.get("problem"):
        words.append("could not be used")
    return ", ".join(words)
