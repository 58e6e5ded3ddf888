"""A name from a file cannot start a workflow command of GitHub Actions, or an escape sequence of a terminal."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app

UNSAFE_NAME = r'"one\n::error::two\r\e[31m\x9b"'
FILES = {
    "services.yaml": """
services:
- {name: NAME, criticality: high, rto: 1m, rpo: 1m, dependencies: [web]}
- {name: web, criticality: low, rto: 1h, rpo: 5m}
""",
    "calendar.yaml": """
annual_drills:
- drills: [{name: NAME, date: 2026-02-01, objectives: [NAME]}]
""",
    "drill.txt": """
type: tabletop
scenario: NAME
people: {operator: A, approver: B}
steps:
- {name: NAME, manual: {question: 'Fail over?'}}
""",
}
INPUTS = ". --on 2026-03-01 --records ."


@pytest.fixture(autouse=True)
def input_files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name, text in FILES.items():
        Path(name).write_text(text.replace("NAME", UNSAFE_NAME))


def assert_name_is_sanitized(text):
    assert "one ::error::two" in text
    assert "\x1b" not in text
    assert "\x9b" not in text
    assert not any(line.lstrip().startswith("::") for line in text.splitlines())


@pytest.mark.parametrize(
    "command",
    [f"bcp check {INPUTS}", f"calendar {INPUTS}", "drill check drill.txt"],
    ids=["bcp", "calendar", "drill"],
)
def test_control_characters_become_spaces_in_the_output(command):
    result = CliRunner().invoke(app, command)

    assert_name_is_sanitized(result.output)


def test_control_characters_become_spaces_in_icalendar():
    CliRunner().invoke(app, f"calendar {INPUTS} --ics drills.ics")

    assert_name_is_sanitized(Path("drills.ics").read_text())


def test_control_characters_become_spaces_in_the_rendered_plan():
    CliRunner().invoke(app, f"bcp render {INPUTS} --out out")

    assert_name_is_sanitized(Path("out/plan.md").read_text())
    assert_name_is_sanitized(Path("out/plan.html").read_text())
