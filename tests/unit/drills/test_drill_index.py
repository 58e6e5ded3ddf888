"""A drill is in the index of its output folder from its start."""

from __future__ import annotations

import signal
import sys
from pathlib import Path

import pytest

from pytest_k8sha.audits import irregularities, period_summary
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.drills import recovery
from pytest_k8sha.drills.checkpoint import Checkpoint, is_same_answer
from pytest_k8sha.drills.continuity import files
from pytest_k8sha.drills.continuity.index import reader
from pytest_k8sha.drills.continuity.period import Period
from tests.drill_files import drill_file
from tests.unit.drills.test_runner import run
from tests.webhook import webhook

STEPS = "steps: [{name: Nothing, command: 'true'}]"
KILLED_DRILL = """
import os, signal, sys
from pathlib import Path
from pytest_k8sha.drills import files
from pytest_k8sha.drills.runner import Runner

Runner._execute = lambda *_: os.kill(os.getpid(), signal.SIGKILL)
path = Path(sys.argv[1])
Runner(files.load(path), path.parent, print).run()
"""


def kinds(folder):
    today = clock.wall().date()
    period = Period(today.replace(year=today.year - 1, day=1), today)
    summary = period_summary.load(period, files.Files(), [folder / "drills"], today)
    found = [entry.kind for entry in irregularities.of(summary, {})]
    return [kind for kind in found if not kind.startswith(("No ", "Nights"))]


def test_each_notification_of_a_drill_has_the_head(tmp_path, monkeypatch):
    with webhook() as hook:
        monkeypatch.setenv("K8SHA_NOTIFY", hook.url)
        result = run(tmp_path, STEPS)

    index = reader.read(tmp_path)
    started, ended = (body["data"]["index"][0] for body in hook.bodies)
    assert started["head"] in index.hashes
    assert ended == index.head.model_dump()
    assert index.head_of(result.records[0].path) == result.records[0].head
    assert kinds(tmp_path) == []


def test_a_killed_drill_is_abandoned_before_and_after_its_recovery(tmp_path):
    argv = [sys.executable, "-c", KILLED_DRILL, str(drill_file(tmp_path, STEPS))]
    process = processes.run(argv, timeout=300, check=False)
    assert process.code == -signal.SIGKILL, process.stderr
    assert kinds(tmp_path) == ["Abandoned drill"]

    (checkpoint,) = Checkpoint.all()
    recovery.recover(checkpoint, print)

    assert reader.read(tmp_path).runs[0].end
    assert kinds(tmp_path) == ["Abandoned drill"]


def test_a_drill_does_not_start_without_its_entry(tmp_path):
    (tmp_path / "index").touch()

    with pytest.raises(EnvironmentFailure):
        run(tmp_path, STEPS)

    assert not (tmp_path / "drills").exists()
    assert not Checkpoint.all()


def test_a_drill_notes_the_calendar_next_to_it_and_ignores_an_invalid_file(tmp_path):
    calendar = "annual_drills: [{drills: [{name: Loss of a rack, date: 2031-05-06}]}]"
    Path(tmp_path, "calendar.yaml").write_text(calendar)
    Path(tmp_path, "bia.yaml").write_text("services: [{name: shop, rto: soon}]")

    result = run(tmp_path, STEPS)

    (start,) = reader.read(tmp_path).runs[0].starts
    assert result.verdict is Verdict.PASSED
    assert "Loss of a rack" in [entry.name for entry in start.plan.entries]


@pytest.mark.parametrize("answer", ["Agreed.", " agreed! ", "AGREED\u3002", "\u201cAgreed.\u201d"])
def test_the_final_punctuation_of_an_answer_is_ignored(tmp_path, answer):
    step = f"{{question: Do we switch, expect: agreed, answer: '{answer}', answered_by: Sam}}"
    held = f"type: tabletop\nheld: {{date: 2020-03-10}}\nsteps: [{{name: Ask, manual: {step}}}]"

    assert run(tmp_path, held).verdict is Verdict.PASSED


@pytest.mark.parametrize(
    ("answer", "expected"),
    [("Yes?", "yes"), ("Yes, but not at night", "yes"), (".5", "5"), ("!", ".")],
)
def test_another_answer_is_not_the_expected_one(answer, expected):
    assert not is_same_answer(answer, expected)
