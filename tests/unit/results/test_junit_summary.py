"""The page of a run in CI says what a JUnit file says."""

from __future__ import annotations

import html
import re
from pathlib import Path

import pytest
from click.testing import CliRunner
from markdown_it import MarkdownIt

from pytest_k8sha.cli.app import app
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.results.formats import junit

FAILED = (
    '<testcase classname="a" name="t" file="a.py"><failure message="assert 1 == 2&#10; '
    'more">{}</failure></testcase>'
)
INCONCLUSIVE = """<testcase classname="suites.a" name="t2"><properties>
<property name="k8sha.verdict" value="inconclusive" /></properties><error message="no answer">…</error></testcase>"""
SKIPPED = '<testcase classname="a" name="t3"><skipped message="needs &lt;2&gt; clusters">…</skipped></testcase>'
PASSED = '<testcase classname="a" name="t4" />'


def summary(path: Path, *cases: str) -> str:
    path.write_text(f"<testsuites><testsuite>{''.join(cases)}</testsuite></testsuites>")
    done = CliRunner().invoke(app, ["summary", str(path)])
    assert done.exit_code == 0, done.output
    return done.output


def test_what_failed_comes_first_with_its_text(tmp_path: Path) -> None:
    """The totals count each outcome by itself; a failure has its text, a test that did not run its reason."""
    text = summary(
        tmp_path / "junit.xml", PASSED, INCONCLUSIVE, SKIPPED, FAILED.format("E  assert &lt;b&gt;")
    )
    assert text.startswith("### 1 of 3 tests failed, 1 inconclusive\n")
    assert (
        "<b>a.py::t</b> failed: assert 1 == 2 more</summary>\n\n```text\nE  assert <b>\n```\n"
        in text
    )
    assert text.index("a.py::t") < text.index("suites.a::t2</b> inconclusive: no answer")
    assert text.endswith("- 1 test not run: needs &lt;2&gt; clusters\n")


@pytest.mark.parametrize(
    ("cases", "headline"),
    [
        ([], "No test ran"),
        ([SKIPPED], "No test ran"),
        ([PASSED], "1 test passed"),
        ([INCONCLUSIVE], "1 inconclusive"),
    ],
)
def test_nothing_is_called_passed_that_did_not_pass(
    cases: list[str], headline: str, tmp_path: Path
) -> None:
    """Neither no tests, nor skipped ones, nor an open one make a pass."""
    assert summary(tmp_path / "junit.xml", *cases).splitlines()[0] == f"### {headline}"


def test_a_long_text_with_fences_stays_one_block(tmp_path: Path) -> None:
    """Of a long text the end is kept, and back-ticks in it do not end the block; of many tests some are shown."""
    text = summary(
        tmp_path / "junit.xml",
        *[FAILED.format("first\n" + "x" * junit.LONGEST + "\n````\nlast")] * 25,
    )
    assert "first" not in text
    assert "`````text\n…\n````\nlast\n`````\n" in text
    assert "5 further tests in the report." in text
    assert len(text) < 2**20


@pytest.mark.parametrize(
    ("content", "problem"), [(None, "ends before any test"), ("<a", "junit.xml:1: is not XML")]
)
def test_a_file_that_is_none(content: str | None, problem: str, tmp_path: Path) -> None:
    """A missing or broken file is an error with its reason, and no empty page."""
    path = tmp_path / "junit.xml"
    if content:
        path.write_text(content)
    done = CliRunner().invoke(app, ["summary", str(path)])
    assert done.exit_code == 2
    assert problem in done.output


@pytest.mark.parametrize("filler", ["GET /healthz 200\n", "\N{PILE OF POO}", "`", "'"])
def test_the_summary_fits_into_a_step(filler: str) -> None:
    """Long names, messages and texts stay below GitHub's 1 MiB, and the end of the first text is still shown."""
    long = filler * 40_000
    cases = [junit.Case(f"{n}{long}", Verdict.FAILED, long, f"{long}the end") for n in range(21)]
    cases += [junit.Case("skipped", Verdict.NOT_EVALUATED, f"{n}{long}") for n in range(21)]
    summary = junit.markdown(cases)
    assert len(summary.encode()) < 2**20
    assert "the end" in summary


def test_names_and_reasons_stay_text() -> None:
    """Rendered as Markdown, they show as they were written and produce no image, link or emphasis."""
    text = "![i](https://example.org/a.png) **b** `c` <b>d</b> it's a\\b"
    cases = [
        junit.Case("a", Verdict.NOT_EVALUATED, text),
        junit.Case(f"b\n\n{text}", Verdict.FAILED, text),
    ]
    page = MarkdownIt().render(junit.markdown(cases))
    assert not re.search("<(img|a|strong)|<code>c|<b>d", page)
    assert f"not run: {text}</li>" in html.unescape(page)
