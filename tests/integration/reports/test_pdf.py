"""Reports as a real Chromium prints them."""

from __future__ import annotations

import re
import socket
from pathlib import Path

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.core.errors import ProgramUnavailable
from pytest_k8sha.core.runtime import descriptors
from pytest_k8sha.drills import report as drill
from pytest_k8sha.drills.continuity.drill_record import Cause, load
from pytest_k8sha.drills.continuity.drill_record import DrillFinding as Finding
from pytest_k8sha.results.formats import pdf
from tests.unit import report_sample
from tests.unit.drill_sample import DIAGNOSIS, write_drill


@pytest.fixture(autouse=True)
def chromium() -> str:
    try:
        return pdf.browser()
    except ProgramUnavailable as error:
        pytest.skip(str(error))


@pytest.mark.parametrize("causes", [0, 2, 9])
def test_the_longest_drill_has_two_pages_before_its_appendices(tmp_path: Path, causes: int) -> None:
    """Every list is longer than the pages show, and every text longer than its lines."""
    text = "The database 数据库 fails over. " * 30
    people = dict.fromkeys(("operator", "witness", "approver"), text)
    plan = dict.fromkeys(("name", "scenario", "service"), text) | dict.fromkeys(
        ("scope", "exclusions", "clusters"), (text,)
    )
    (result,) = load(write_drill(tmp_path, resumed=True, people=people, **plan))
    result.steps = {str(n): result.steps["3"].model_copy(update={"name": text}) for n in range(30)}
    result.objectives = {
        str(n): result.objectives["rto"].model_copy(update={"name": text}) for n in range(9)
    }
    longest = {"text": text, "after_removal": True}
    result.events = [event.model_copy(update=longest) for event in result.events] * 5
    result.records *= 3
    findings = (Finding(subject="rto", text=text, owner=text),) * 9
    result.end = result.end.model_copy(
        update={"reason": text, "findings": findings, "leftovers": (text,)}
    )
    if causes:
        cause = Cause(reason="NotReady", subject=text, message=text, remedy=text)
        diagnosis = DIAGNOSIS.model_copy(update={"causes": (cause,) * causes, "unread": (text,)})
        result.end = result.end.model_copy(update={"diagnosis": diagnosis})
    without_appendices = re.sub(r"(?s)<section>.*</section>", "", drill.render(result))
    assert pdf.page_count(pdf.write(without_appendices, tmp_path / "report.pdf").read_bytes()) == 2


@pytest.mark.parametrize(
    "words", ["The runbook link is dead. ", "数据库无法切换。", "WRONG DOMAIN "]
)
def test_findings_in_full_leave_room_for_the_signatures(tmp_path: Path, words: str) -> None:
    """A short drill uses its free room for the whole reason and for whole findings, and still has two pages."""
    (result,) = load(write_drill(tmp_path, rto=(70, 71), diagnosis=DIAGNOSIS))
    findings = (Finding(subject="a", text=words * 7, owner="Ada"),) * 20
    result.end = result.end.model_copy(update={"findings": findings, "reason": words * 22})

    report = drill.DrillReport(result)
    assert report.reason_fits
    assert report.full_findings

    without_appendices = re.sub(r"(?s)<section>.*</section>", "", drill.render(result))
    assert pdf.page_count(pdf.render(without_appendices)) == 2


def test_the_pdf_of_a_run_is_short(tmp_path: Path) -> None:
    """82 results take at most three pages."""
    report_sample.write(tmp_path / "record.jsonl")
    outcome = CliRunner().invoke(app, ["report", str(tmp_path), "--pdf"])
    assert outcome.exit_code == 0, outcome.output
    assert 1 <= pdf.page_count((tmp_path / "report.pdf").read_bytes()) <= 3


def test_printing_loads_nothing_and_runs_no_script() -> None:
    """A server that the page names gets no connection, and a script that would add pages adds none."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        url = f"http://127.0.0.1:{server.getsockname()[1]}/"
        page = (
            f'<link rel="preconnect" href="{url}"><img '
            f'src="{url}"><script>document.write("<p>x".repeat(500))</script>'
        )
        assert pdf.page_count(pdf.render(page)) == 1
        assert descriptors.readable([server], 0) == []


def test_the_continuity_plan_is_one_pdf(tmp_path: Path) -> None:
    """The plan, three runbooks and the improvements each begin a page."""
    examples = Path(__file__).parents[3] / "fixtures" / "continuity"
    options = ["--records", str(tmp_path), "--out", str(tmp_path), "--on", "2026-03-01", "--pdf"]
    outcome = CliRunner().invoke(app, ["bcp", "render", str(examples), *options])
    assert outcome.exit_code == 0, outcome.output
    assert 5 <= pdf.page_count((tmp_path / "plan.pdf").read_bytes()) <= 8
