"""What a run with ``--html`` writes. `tests/integration/reports` opens the pages in a browser."""

from __future__ import annotations

import json
import re
from html import unescape
from typing import TYPE_CHECKING, Any
from urllib.parse import unquote

import pytest

from tests.child import LIGHT
from tests.unit.failover_sample import traffic, writes

if TYPE_CHECKING:
    from pathlib import Path

    from tests.plugin.conftest import Inner

MEASURES = f"""
def test_failover(judge):
    judge.timelines += {[traffic(), writes()]!r}
    judge.passed("guestbook")
"""


def data_of(page: Path) -> dict[str, Any]:
    (blob,) = re.findall(r'data-jsonblob="([^"]*)"', page.read_text())
    return json.loads(unescape(blob))


def rows_of(page: Path) -> list[dict[str, Any]]:
    return [row for rows in data_of(page)["tests"].values() for row in rows]


@pytest.mark.parametrize(
    "options", [[], ["-n1"], ["--k8sha-out=a #1"], ["--k8sha-out=pages"]], ids=str
)
def test_a_row_has_its_timeline_and_links_to_the_report(inner: Inner, options: list[str]) -> None:
    """Also without an option of the plugin, with workers, and if both pages would have the same name."""
    inner.write(MEASURES)
    page = inner.pytester.path / "pages" / "index.html"

    inner.pytester.runpytest_subprocess(*LIGHT, "--html=pages/index.html", *options, timeout=180)

    (row,) = rows_of(page)
    extras = {extra["format_type"]: extra["content"] for extra in row["extras"]}
    file, anchor = extras["url"].split("#")
    assert row["verdict"] == "passed"
    assert extras["html"].count("<svg") == 1
    assert f'id="{anchor}"' in (page.parent / unquote(file)).read_text()


def test_a_run_without_the_plugin_is_left_alone(inner: Inner) -> None:
    inner.write("def test_sum(): assert 1 + 1 == 2")

    inner.pytester.runpytest_subprocess(*LIGHT, "--html=report.html", timeout=180)

    (page,) = inner.pytester.path.glob("*.html")
    assert "verdict" not in rows_of(page)[0]


def test_the_terminal_has_a_line_for_each_objective(inner: Inner) -> None:
    inner.write(MEASURES)

    inner.run().stdout.fnmatch_lines(
        [
            "test_failover*recovery <= 4s*passed*1.9*2.1*",
            "test_failover*no lost write*failed*10 of 40*",
        ]
    )


@pytest.mark.parametrize("workers", [0, 1])
def test_the_clusters_are_named(real: Inner, workers: int) -> None:
    """The environment has their versions, and the row of a fleet test their names."""
    real.write("def test_fleet(fleet): assert len(fleet) == 1")
    page = real.pytester.path / "report.html"

    real.run("--html=report.html", workers=workers, apart=True)

    (facts,) = real.lines("cluster")
    assert f"Kubernetes {facts['version']}" in data_of(page)["environment"]["Clusters"]["local"]
    assert rows_of(page)[0]["cluster"] == "local"
