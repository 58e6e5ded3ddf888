"""`verify` finds every change to a record, and says which one it was."""

from __future__ import annotations

import json
import tracemalloc
from itertools import combinations
from pathlib import Path
from typing import Any

import psutil
import pytest
from click.testing import CliRunner

from pytest_k8sha import results as reports
from pytest_k8sha.cli.app import app
from pytest_k8sha.core.runtime import garbage_collection
from pytest_k8sha.core.safety import hash_chain, record_line
from tests.unit.core.safety.sample_record import ANCHOR, LINES, RECORD, problems
from tests.unit.drill_sample import write_drill


def test_removed_doubled_swapped_and_foreign_lines_are_named(tmp_path: Path) -> None:
    """At every position, each of these is one problem in the right words."""
    assert problems(LINES, *ANCHOR) == []
    foreign = write_drill(tmp_path).read_bytes().splitlines(keepends=True)
    for at, line in enumerate(LINES):
        before, after = LINES[:at], LINES[at + 1 :]
        assert problems([*before, line, line, *after]) == [f"line {at + 2}: repeats line {at + 1}"]
        inserted = [f"line {at + 1}: belongs to another record; it was inserted"]
        assert problems([*before, foreign[at % len(foreign)], line, *after]) == inserted
        assert problems([*before, foreign[at % len(foreign)], *after])
        assert "its end was cut off" in problems(before, *ANCHOR)[1]
        if after:
            assert problems(before + after) == [f"line {at + 1}: 1 line before it was removed"]
    for first, second in combinations(range(len(LINES)), 2):
        lines = list(LINES)
        lines[first], lines[second] = lines[second], lines[first]
        assert problems(lines) == [f"line {first + 1}: was swapped with line {second + 1}"]


def test_subtler_changes_are_named() -> None:
    """A line with a recomputed hash, an edited hash, a moved line, converted line ends and lines added later."""
    rehashed, _ = record_line.encode(json.loads(LINES[4]) | {"data": {}})
    assert "line 6: does not follow" in problems([*LINES[:4], rehashed, *LINES[5:]])[0]
    edited = LINES[4].replace(b'"hash":"', b'"hash":"0')
    assert problems([*LINES[:4], edited, *LINES[5:]]) == [
        "line 5: its hash does not match its content; it was edited"
    ]
    assert "lines were moved" in problems([*LINES[1:], LINES[0]])[0]
    assert (
        "converted the line ends" in problems([line.replace(b"\n", b"\r\n") for line in LINES])[0]
    )
    assert "after line 5 were added later" in problems(LINES, json.loads(LINES[4])["hash"])[0]


CANONICAL = [
    "1",
    "0.1",
    "1e-7",
    "0.00001",
    "1e+21",
    '"\\u001f\x7f"',
    '{"😀":1,"\uffff":1}',
    '"1.0,"',
]
NOT_CANONICAL = [
    *["1.0", "-0", "-0.0", "0.10", "1e-07", "1e-05", "1e+16", "[2.0]", "9007199254740993"],
    *['"\\u0041"', '{"a":1,"a":1}', '{"b":1,"a":1}', '{"\uffff":1,"😀":1}'],
]


@pytest.mark.parametrize("value", CANONICAL + NOT_CANONICAL, ids=ascii)
def test_only_the_form_of_rfc_8785_is_canonical(value: str) -> None:
    """Also for the numbers and keys that the encoder of `json` writes differently."""
    raw = f'{{"data":{{"x":{value}}},"hash":"","kind":"","prev":"","seq":0,"time":""}}'.encode()
    line: Any = record_line.parse(raw)
    assert record_line.canonical(raw, line) == (value in CANONICAL)


def test_a_resumed_drill_is_whole_and_a_killed_one_is_not(tmp_path: Path) -> None:
    """The killed run counts as ended only while the run that resumed it has its own end."""
    path = write_drill(tmp_path / "resumed", resumed=True)
    outcome = CliRunner().invoke(app, ["verify", str(path.parent)])
    assert (outcome.exit_code, "a later run resumed it" in outcome.output) == (0, True)
    path.write_bytes(b"".join(path.read_bytes().splitlines(keepends=True)[:-1]))
    write_drill(tmp_path / "killed", status="crashed")
    for record in (path, write_drill(tmp_path / "killed")):
        assert CliRunner().invoke(app, ["verify", str(record)]).exit_code == 1


def test_a_folder_with_many_records_is_refused_without_listing_all(tmp_path):
    for number in range(200):
        (tmp_path / f"record-{number}.jsonl").write_bytes(b"".join(LINES))

    outcome = CliRunner().invoke(app, ["verify", str(tmp_path)])

    assert outcome.exit_code == 2
    assert "record-0.jsonl" in outcome.output
    assert outcome.output.count(".jsonl") < 10


def test_a_report_keeps_less_than_its_record_in_memory(tmp_path: Path) -> None:
    """Lines are read one by one, and findings share their equal texts."""
    findings = [
        {"subject": f"pod-{n}", "verdict": "failed", "seen": "x", "remedy": "y" * 1000}
        for n in range(20)
    ]
    with hash_chain.Record(tmp_path / "record.jsonl") as record:
        for number in range(50):
            record.append(
                "result", {"nodeid": f"test-{number}", "verdict": "failed", "findings": findings}
            )
    reports.load([RECORD])  # imports
    tracemalloc.start()
    try:
        model = reports.load([record.path])
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert sum(len(result.findings) for result in model.results) == 1000
    # A copy of each remedy would take more than the whole file.
    assert peak < record.path.stat().st_size * 0.85


def test_reading_only_the_first_line_leaves_no_file_open() -> None:
    """The history reads the first line of each night. macOS allows 256 open files."""
    with garbage_collection.paused():
        before = psutil.Process().num_fds()
        for _ in range(20):
            next(hash_chain.Reader(RECORD).lines)

        assert psutil.Process().num_fds() <= before
