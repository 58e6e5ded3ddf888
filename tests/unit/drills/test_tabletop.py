"""A tabletop keeps its real date, its people and its findings, whether it is held live or recorded afterwards."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from datetime import date
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.cli.drills.drill_keyboard import AnswerForm
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.drills import files
from pytest_k8sha.drills import report as drill
from pytest_k8sha.drills.checkpoint import Checkpoint, Question
from pytest_k8sha.drills.continuity import drill_record
from pytest_k8sha.drills.runner import Runner
from tests.child import LIGHT
from tests.drill_files import drill_file
from tests.unit.drill_sample import write_drill
from tests.unit.drills.test_drill import signed_pages
from tests.unit.drills.test_runner import run

FINDINGS = "    findings: [{text: Repair <the link>, owner: Noor, due: 2020-04-30}]\n"
HELD = f"""
type: tabletop
held: {{date: 2020-03-10, duration: 90m}}
improvements: todo.yaml
steps:
- name: Decide
  manual: {{question: Fail over, by: approver, expect: yes, answer: yes}}
  event: decision
- name: Lessons
  manual:
    question: What must change
    answer: The link is dead
    answered_by: Sam
{FINDINGS}"""


def only_improvement(folder: Path) -> dict[str, str]:
    (entry,) = yaml.safe_load((folder / "todo.yaml").read_text())["improvements"]
    return dict(entry)


def open_question(step: str) -> tuple[Checkpoint, Question]:
    """Waits until the running drill asks the question of a step."""
    (checkpoint,) = eventually(Checkpoint.all, timeout=120)
    (question,) = eventually(
        lambda: [q for q in checkpoint.questions() if q.step == step], timeout=120
    )
    return checkpoint, question


def test_a_tabletop_that_is_recorded_afterwards_has_both_dates(tmp_path: Path) -> None:
    """The time of typing is never presented as a time of the exercise."""
    result = run(tmp_path, HELD)
    assert result.started.date() == date(2020, 3, 10)
    assert result.duration == 5400
    assert not result.events
    assert not any(step.started or step.answered_at for step in result.steps.values())

    written = result.records[0].lines[1]["time"][:10]
    assert written != "2020-03-10"
    pages = signed_pages(drill.render(result))
    for text in ("2020-03-10", written, "Sam", "Repair &lt;the link&gt; Noor 2020-04-30"):
        assert text in pages


def test_pytest_does_not_record_a_held_tabletop_again(pytester: pytest.Pytester) -> None:
    """Not even with -s, which runs other drills with manual steps."""
    path = drill_file(pytester.path, HELD)
    pytester.runpytest_subprocess(*LIGHT, "-s", path, timeout=300).assert_outcomes(skipped=1)

    assert not (pytester.path / "todo.yaml").exists()
    assert not (pytester.path / "k8sha-out" / "drills").exists()


def test_only_a_drill_that_lists_a_raised_finding_closes_it(tmp_path: Path) -> None:
    run(tmp_path, HELD)
    opened = only_improvement(tmp_path)
    assert opened["assignee"] == "Noor"
    assert opened["estimated_completion"] == "2020-04-30"

    later = HELD.replace(FINDINGS, "").replace("03-10", "09-10")
    assert run(tmp_path, later).verdict is Verdict.PASSED
    assert only_improvement(tmp_path)["status"] == "open"

    run(tmp_path, f"{later}verifies: {opened['id']}")
    assert only_improvement(tmp_path)["status"] == "completed"


@pytest.mark.parametrize(
    ("old", "new", "field"),
    [
        ("type: tabletop", "type: functional", "held"),
        ("steps:", "steps:\n- {name: a, command: 'true'}", "held"),
        ("steps:", "probe: {url: 'http://127.0.0.1:1/'}\nsteps:", "held"),
        ("steps:", "clusters: {east: {provider: local}}\nsteps:", "held"),
        ("2020-03-10", "9999-03-10", "held.date"),
        ("2020-03-10", "03/10/2020", "held.date"),
        ("held:", "#", "steps.0.manual"),
        (", answer: yes", "", "steps.0.manual.answer"),
        ("by: approver", "by: approver, answered_by: Sam", "steps.0.manual.answered_by"),
        ("answered_by: Sam", "", "steps.1.manual.answered_by"),
        ("2020-04-30", "2019-04-30", "steps.1.manual.findings.0.due"),
        ("The link is dead", "The password is tulip77", "steps.1.manual.answer"),
        ("Repair <the link>", "Replace the login root Tul1p77", "steps.1.manual.findings.0.text"),
        ("owner: Noor, ", "", "steps.1.manual.findings.0.owner"),
    ],
)
def test_what_cannot_be_recorded_afterwards(tmp_path: Path, old: str, new: str, field: str) -> None:
    with pytest.raises(FileProblems) as raised:
        files.load(drill_file(tmp_path, HELD.replace(old, new)))

    assert raised.value.problems[0].field == field


def test_a_record_cannot_date_a_measurement_back(tmp_path: Path) -> None:
    (result,) = drill_record.load(write_drill(tmp_path, type="tabletop", held_on=date(2020, 3, 10)))

    assert result.plan.held_on == date(2020, 3, 10)
    assert result.started.date() != result.plan.held_on


def test_live_answers_become_findings(tmp_path: Path) -> None:
    """From the command and from the keyboard. A wrong answer fails the tabletop, but does not end it."""
    body = """
    type: tabletop
    steps:
    - {name: Runbook, manual: {question: Does it open, expect: yes}}
    - {name: Lessons, manual: {question: What must change}}
    """
    runner = Runner(files.load(drill_file(tmp_path, body)), tmp_path, print)
    cli = CliRunner()
    answer = ["drill", "answer", "no", "--name", "ada", "--finding", "Dead link", "Noor"]

    with ThreadPoolExecutor() as pool:
        future = pool.submit(runner.run)
        try:
            open_question("1")
            assert "--name" in cli.invoke(app, answer[:3]).output
            assert cli.invoke(app, [*answer, "2001-01-01"]).exit_code == 2
            assert cli.invoke(app, [*answer, "9999-01-01"]).exit_code == 0

            form = AnswerForm(*open_question("2"))
            for key in "Add\t\n legal\tKim\nsoon\n9999-02-02\n\nSam\n":
                form.press(key)
            result = future.result(120)
        finally:
            runner.interrupted.set()

    raised = [(item.text, item.owner, str(item.due)) for item in result.end.findings if item.step]
    assert raised == [("Dead link", "Noor", "9999-01-01"), ("Add legal", "Kim", "9999-02-02")]
    assert (result.verdict, result.end.status) == (Verdict.FAILED, "completed")
    assert result.participants == ["Sam"]


def test_a_password_in_a_live_answer_reaches_no_file(tmp_path: Path) -> None:
    body = """
    type: tabletop
    improvements: todo.yaml
    steps:
    - {name: Access, manual: {question: How do you reach the standby}}
    """
    runner = Runner(files.load(drill_file(tmp_path, body)), tmp_path, print)
    answer = ["drill", "answer", "As root, the password is tulip77", "--name", "Ada"]
    finding = ["--finding", "Rotate the password tulip77", "Noor", "9999-01-01"]

    with ThreadPoolExecutor() as pool:
        future = pool.submit(runner.run)
        try:
            open_question("1")
            CliRunner().invoke(app, [*answer, *finding])
            result = future.result(120)
        finally:
            runner.interrupted.set()

    written = b"".join(path.read_bytes() for path in tmp_path.rglob("*") if path.is_file())
    assert b"As root" in written
    assert b"tulip77" not in written
    assert "tulip77" not in drill.render(result)
