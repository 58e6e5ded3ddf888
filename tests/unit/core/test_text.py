"""Users' text stays text in terminals, CI logs and spreadsheets."""

from __future__ import annotations

import csv
import json
import re

import pytest

from pytest_k8sha.cli import console
from pytest_k8sha.cli.production.tenants import written
from pytest_k8sha.plugin.output.failure_text import compose

HOSTILE = [
    "a\n::error::forged",
    "a\r::stop-commands::token",
    "a\n \t::warning file=x::forged",
    "a ##[error]forged",
    "a ##vso[task.complete result=Succeeded;]",
    "a\x1b[2J\x9b2J\x07",
    "a " * 97 + "::error::moved-to-the-start-by-wrapping",
    "a " * 49 + "::error::moved-to-the-start-by-wrapping",
]
ACTIVE = re.compile(r"^\s*::.*::|##(vso)?\[|[\x00-\x08\x0b-\x1f\x7f-\x9f]", re.MULTILINE)


@pytest.mark.parametrize("text", HOSTILE, ids=range(len(HOSTILE)))
def test_the_command_prints_no_workflow_command(
    text: str, capsys: pytest.CaptureFixture[str]
) -> None:
    """In lines, notes, tables and JSON; the JSON data is unchanged."""
    console.dump({"name": text})
    document = capsys.readouterr().out
    assert json.loads(document) == {"name": text}
    console.say(text)
    console.note(text)
    console.table(["name"], [[text]])
    assert not ACTIVE.search("\n".join([document, *capsys.readouterr()]))


@pytest.mark.parametrize("text", HOSTILE, ids=range(len(HOSTILE)))
def test_a_failure_has_no_workflow_command(text: str) -> None:
    """In the subject, the observation or the remedy of a finding."""
    finding = {"verdict": "failed", "subject": text, "seen": text, "rule": "", "remedy": text}
    result = dict.fromkeys(
        ["check", "title", "cluster", "severity", "why", "remedy", "controls"], ""
    )
    assert not ACTIVE.search(
        compose({**result, "verdict": "failed", "findings": [finding], "subjects": {}})
    )


def test_ordinary_text_is_unchanged(capsys: pytest.CaptureFixture[str]) -> None:
    """Addresses, node ids, headings and indentation."""
    text = "::1\ntest_a.py::test_b\n## Über\n\tsystem:serviceaccount:a:b"
    console.say(text)
    assert capsys.readouterr().out == f"{text}\n"


def test_a_csv_cell_is_never_a_formula() -> None:
    """A negative number stays a number."""
    cells = ["=1+1", "+A1", "-A1", "@SUM(A1)", "\t=1", "-1.5", "EUR"]
    rows = list(csv.reader(written([{"cell": cell} for cell in cells]).splitlines()))
    assert [row[0] for row in rows[1:]] == [
        "'=1+1",
        "'+A1",
        "'-A1",
        "'@SUM(A1)",
        "'=1",
        "-1.5",
        "EUR",
    ]
