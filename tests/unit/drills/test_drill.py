"""The report of a drill says what the record says."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills import controls
from pytest_k8sha.drills import report as drill
from pytest_k8sha.drills.continuity.drill_record import (
    Cause,
    Diagnosis,
    Objective,
    StepEntry,
    load,
)
from tests.unit.drill_sample import DIAGNOSIS, write_drill


def signed_pages(page: str) -> str:
    return " ".join(
        re.sub(r"<[^>]*>", " ", page[page.index("<main>") : page.index('<h2 id="A">')]).split()
    )


def test_the_two_pages_have_what_is_signed(tmp_path: Path) -> None:
    """Objectives, timeline, steps, deviations, findings, exclusions, people and anchors; each appendix is linked."""
    (result,) = load(write_drill(tmp_path, rto=(70.2, 71), resumed=True))
    page = drill.write(result, tmp_path).read_text("utf-8")
    for text in (
        "Failed: 1 of 2 objectives met",
        "RTO ≤ 60 s [70.2, 71] s failed",
        "+71.0 s service back",
        "45.0 s 64.0 s late",
        "resumed at step 2",
        "platform team 2026-04-09",
        "Exclusions persistent volumes",
        "Operator Ada Okafor Witness 李伟 Approver Carla Ruiz",
        f"{result.records[0].length} lines, head {result.records[0].head}",
    ):
        assert text in signed_pages(page)
    assert (
        set(re.findall(r'href="#(\w)"', page))
        == set(re.findall(r'id="(\w)"', page))
        == set("ABCDEFG")
    )


@pytest.mark.parametrize(
    ("diagnosis", "text"),
    [
        (DIAGNOSIS, "Deployment shop/web: 3 pods cannot be scheduled"),
        (
            DIAGNOSIS.model_copy(update={"causes": ()}),
            "No cause was found in the control plane of east, namespace shop",
        ),
        (Diagnosis(), "No cause was captured"),
        (
            Diagnosis(causes=(Cause(reason="NotReady", subject="<b>", message="<script>"),)),
            "&lt;b&gt;: &lt;script&gt;",
        ),
        (None, "The record has no cause"),
    ],
)
def test_page_one_says_why_the_service_stayed_down(
    tmp_path: Path, diagnosis: Diagnosis | None, text: str
) -> None:
    """It also says when there is no cause, as in the record of an earlier release."""
    (result,) = load(write_drill(tmp_path, rto=(70.2, 71), diagnosis=diagnosis))
    assert text in signed_pages(drill.render(result)).partition("What was tested")[0]


def test_a_passed_drill_has_no_diagnosis(tmp_path: Path) -> None:
    path = write_drill(tmp_path)
    assert (
        "diagnosis" in path.read_text("utf-8"),
        "stayed down" in drill.render(load(path)[0]),
    ) == (False, False)


def test_a_changed_or_unfinished_record_does_not_read_as_passed(tmp_path: Path) -> None:
    """The first lines say why."""
    path = write_drill(tmp_path / "changed")
    path.write_bytes(path.read_bytes().replace(b"31.2", b"11.2"))
    assert "Inconclusive The record was changed" in signed_pages(drill.render(load(path)[0]))
    text = signed_pages(drill.render(load(write_drill(tmp_path, status="crashed"))[0]))
    assert "Inconclusive: 0 of 2 objectives met" in text
    assert "Not recorded: decision, service back, data complete" in text


def test_a_failed_step_is_on_the_page_and_its_name_stays_text(tmp_path: Path) -> None:
    """Also when it is the last of many."""
    (result,) = load(write_drill(tmp_path))
    result.steps = {
        str(n): StepEntry(id=str(n), name="wait", kind="wait", verdict=Verdict.PASSED)
        for n in range(40)
    }
    result.id = "</style><script>"
    result.steps["40"] = StepEntry(id="40", name="<script>", kind="command", verdict=Verdict.FAILED)
    page = drill.render(result)
    assert "<script" not in page
    assert re.search(r"14 of 41 shown.*40 &lt;script&gt; command", signed_pages(page))


@pytest.mark.parametrize(
    ("lo", "hi", "text"),
    [
        (59.9999, 60.0001, "[59.999, 60.001] s"),
        (0, 100, "[0, 100] s"),
        (3, None, "[3, unbounded] s"),
    ],
)
def test_intervals_are_rounded_outwards(lo: float, hi: float | None, text: str) -> None:
    """An interval that crosses its limit never reads as one within it."""
    assert drill.DrillReport.measured(Objective(name="rto", limit=60, lo=lo, hi=hi)) == text


def test_the_command_reports_one_drill_and_compares_it(tmp_path: Path) -> None:
    """Two drills are not merged into one verdict."""
    earlier, later = (
        str(write_drill(tmp_path / "a", rto=(70, 71))),
        str(write_drill(tmp_path / "b")),
    )
    assert (
        "Passed: 2 of 2" in CliRunner().invoke(app, ["report", later, "--compare", earlier]).output
    )
    assert "[70, 71] s" in (tmp_path / "b" / "index.html").read_text("utf-8")
    assert CliRunner().invoke(app, ["report", later, earlier]).exit_code == 2


def test_controls_are_a_proposal_until_confirmed(tmp_path: Path) -> None:
    """A confirmation has a name and a date, a control a source; a restore that never ran is no evidence of backups."""
    (result,) = load(write_drill(tmp_path, status="aborted"))
    page = drill.render(result)
    assert ("has to confirm it" in page, "CP-4" in page, "CP-9" in page) == (True, True, False)
    text = (
        CliRunner()
        .invoke(app, ["evidence", "controls"])
        .output.replace("confirmed_by:", "confirmed_by: Dana")
    )
    path = tmp_path / "controls.yaml"
    path.write_text(text.replace("DORA:25", "ACME:21"))
    with pytest.raises(FileProblems, match=r"(?s)yaml:3: confirmed_by.*ACME:21 has no source"):
        controls.load(path)
    path.write_text(text.replace("confirmed_on:", "confirmed_on: 2026-02-01"))
    assert "Dana confirmed" in drill.render(result, mapping=controls.load(path))
