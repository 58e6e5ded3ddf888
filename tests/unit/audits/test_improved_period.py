"""Edits and clocks that would make a period look better than it was. Real drills and packs, through the command."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml

from pytest_k8sha.core import clock
from tests.unit.audits.command import k8sha
from tests.unit.audits.packs import write_key

BIA = "services: [{name: mail, criticality: low, rto: 1h, rpo: 1h}, {name: chat, criticality: low, rto: 1h, rpo: 1h}]"
PEOPLE = "people: {operator: Ann, witness: Ben, approver: Cem}"
PLANNED = "name: Mailboxes, date: 2025-03-10"


@pytest.fixture(autouse=True)
def on(tmp_path, monkeypatch):
    """Returns a function that sets the day."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("K8SHA_STATE", str(tmp_path / "state"))
    write_key(tmp_path)
    real = clock.wall

    def set_day(day):
        offset = datetime.fromisoformat(f"2025-{day}T09:00").replace(tzinfo=UTC) - real()
        monkeypatch.setattr(clock, "wall", lambda: real() + offset)

    set_day("03-01")
    return set_day


def drill(name="mail", command="'true'", keys="", code=0):
    text = f"scenario: A test.\nservice: {name}\n{PEOPLE}\n{keys}\nsteps: [{{name: Look, command: {command}}}]"
    Path(f"{name}.drill.yaml").write_text(text)
    k8sha(f"drill run {name}.drill.yaml", code)


def plan(entry):
    Path("bia.yaml").write_text(BIA)
    Path("calendar.yaml").write_text(f"annual_drills: [{{drills: [{{{PLANNED}, {entry}}}]}}]")


def pack():
    """Returns the signed statement, and the kinds of its irregularities."""
    Path("year.tar.gz").unlink(missing_ok=True)
    output = k8sha("evidence pack k8sha-out --period 2025 --key key --no-pdf -o year.tar.gz --json")
    predicate = json.loads(output)["predicate"]
    return predicate, {text.partition(":")[0] for text in predicate["irregularities"]}


def improvement():
    (entry,) = yaml.safe_load(Path("todo.yaml").read_text())["improvements"]
    return entry


def test_a_repair_closes_the_weakness(on):
    """Also if other people run the drill, and if the file of improvements had only a comment."""
    Path("todo.yaml").write_text("# Nothing yet.")
    drill(command="test -e copy", keys="improvements: todo.yaml", code=1)
    Path("copy").touch()
    on("03-02")

    drill(command="test -e copy", keys="improvements: todo.yaml\nscope: [all mailboxes]")

    assert improvement()["status"] == "completed"
    assert pack()[1].isdisjoint({"Changed drill", "Changed plan"})


def test_a_replaced_step_closes_it_only_after_an_edit_that_the_pack_names(on):
    drill(command="test -e copy", keys="improvements: todo.yaml", code=1)
    on("03-02")
    drill(keys="improvements: todo.yaml")

    entry = improvement()
    assert entry["status"] == "open"
    assert pack()[0]["weaknesses"] == {"open": 1}

    del entry["verify_by"]["digests"]
    Path("todo.yaml").write_text(yaml.safe_dump({"improvements": [entry]}))
    k8sha("bcp update todo.yaml")

    assert improvement()["status"] == "completed"
    assert pack()[1] >= {"Changed drill", "Changed plan"}


def test_an_emptied_script_is_named(on):
    Path("look.sh").write_text("test -e copy")
    drill(command="sh look.sh", code=1)
    Path("look.sh").write_text("exit 0")
    on("03-02")

    drill(command="sh look.sh")

    assert "Changed drill" in pack()[1]


def test_a_postponed_improvement_is_named(on):
    text = (
        "improvements: [{id: A, title: B, status: open, created_at: 2025-02-01, due: 2025-03-05}]"
    )
    Path("todo.yaml").write_text(text)
    drill()
    on("04-01")

    Path("todo.yaml").write_text(text.replace("03-05", "12-05"))

    assert "Changed plan" in pack()[1]


def test_a_drill_with_the_clock_set_back_stays_missed(on):
    plan("drill_name: mail")
    on("04-01")
    drill("chat")
    on("03-09")
    drill("mail")
    on("04-02")

    predicate, kinds = pack()

    assert predicate["drills"] == {"missed": 1}
    assert "Backdated run" in kinds


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("drill_name: mail, services: [mail]", "drill_name: chat"),
        ("drill_name: chat, services: [mail]", "drill_name: chat, services: [chat, mail]"),
        ("type: functional", "drill_name: chat"),
    ],
)
def test_a_missed_entry_that_is_given_to_another_drill_is_named(on, before, after):
    plan(before)
    on("03-20")
    drill("chat")

    plan(after)

    assert "Changed plan" in pack()[1]


def test_an_entry_that_was_written_after_its_run_is_named(on):
    on("03-10")
    drill("mail")

    plan("drill_name: mail")

    assert "Changed plan" in pack()[1]


def test_an_entry_may_be_completed_before_its_day(on):
    plan("type: functional")
    drill("chat")
    plan("drill_name: mail, services: [mail]")
    on("03-10")

    drill("mail")

    predicate, kinds = pack()
    assert predicate["drills"] == {"on time": 1}
    assert "Changed plan" not in kinds


def test_the_next_run_does_not_hide_a_shortened_index(on):
    drill("mail")
    Path("k8sha-out/index/head.json").unlink()
    on("03-02")

    drill("chat")

    assert "Damaged index" in pack()[1]


def test_a_pack_needs_no_yaml_file(monkeypatch):
    drill()
    Path("elsewhere").mkdir()
    monkeypatch.chdir("elsewhere")

    k8sha("evidence pack ../k8sha-out --period 2025 --key ../key --no-pdf")


@pytest.mark.parametrize(
    "text",
    [
        "services: [{name: mail, criticality: low, rto: NUMBERh, rpo: 1h}]",
        "improvements: [{id: A, title: Task NUMBER, status: open}]",
    ],
)
def test_an_entry_in_two_files_is_a_finding(text):
    for number in "12":
        Path(f"{number}.yaml").write_text(text.replace("NUMBER", number))

    k8sha("bcp check 1.yaml")
    assert "2.yaml:1" in k8sha("bcp check 1.yaml 2.yaml", 1)
