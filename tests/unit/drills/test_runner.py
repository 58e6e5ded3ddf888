"""Drills without a cluster: order, rollback, manual steps, notifications, a full disk."""

from __future__ import annotations

import errno
import os
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.drills import files, recovery
from pytest_k8sha.drills.checkpoint import Checkpoint
from pytest_k8sha.drills.continuity import drill_record
from pytest_k8sha.drills.runner import Runner
from tests.drill_files import drill_file
from tests.webhook import webhook

if TYPE_CHECKING:
    from pathlib import Path


def run(folder: Path, body: str) -> drill_record.DrillResult:
    return Runner(files.load(drill_file(folder, body)), folder, print).run()


def test_tabletop(tmp_path: Path) -> None:
    """The bundled tabletop drill records each answer with name and time; only the approver decides."""
    runner, cli = (
        Runner(files.load(bundled("fixtures", "drills", "tabletop.drill.yaml")), tmp_path, print),
        CliRunner(),
    )
    names = ["Ada", "Ada", "Example Approver", "李伟", "Ada"]
    with ThreadPoolExecutor() as pool:
        future = pool.submit(runner.run)
        try:
            for name in names:
                eventually(
                    lambda: any(checkpoint.questions() for checkpoint in Checkpoint.all()),
                    interval=0.02,
                )
                if name.startswith("Example"):
                    assert (
                        cli.invoke(app, ["drill", "answer", "Yes", "--name", "Ada"]).exit_code == 2
                    )
                assert cli.invoke(app, ["drill", "answer", "Yes", "--name", name]).exit_code == 0
            result = future.result(60)
        finally:
            runner.interrupted.set()
    assert result.verdict is Verdict.PASSED
    assert [step.answered_by for step in result.steps.values() if step.answered_at] == names
    assert [event.kind for event in result.timeline] == ["alarm", "decision"]
    assert result.records[0].path.with_name("index.html").exists()
    assert not list((tmp_path / "state").glob("*/*"))


def test_unanswered_question_rolls_back(tmp_path: Path) -> None:
    """Without an answer the drill is inconclusive, later steps do not run, and rollbacks run, the latest first."""
    body = """
    steps:
    - {name: a, command: mkdir a, rollback: [{name: undo a, command: rmdir a}]}
    - {name: b, command: touch a/b, rollback: [{name: undo b, command: rm a/b}]}
    - {name: ask, manual: {question: Go on}, timeout: 50ms}
    - {name: c, command: touch c}
    """
    result = run(tmp_path, body)
    assert (result.verdict, result.end.status, result.end.leftovers) == (
        Verdict.INCONCLUSIVE,
        "aborted",
        (),
    )
    assert "no answer within 50ms" in result.end.reason
    assert not list(tmp_path.glob("?"))


def test_failed_parallel_step_stops_its_siblings(tmp_path: Path) -> None:
    """The drill fails by the step that failed, and a rollback that fails is reported."""
    body = """
    steps:
    - name: together
      parallel: [{name: slow, wait: 1h}, {name: broken, command: "false"}]
      rollback: [{name: undo, command: "false"}]
    """
    result = run(tmp_path, body)
    assert (result.verdict, result.steps["1.1"].verdict) == (Verdict.FAILED, Verdict.NOT_EVALUATED)
    assert [finding.subject for finding in result.end.findings] == ["broken", "undo"]
    assert "rollback of step 1" in result.end.leftovers[0]


def test_steady_state_before_and_after(tmp_path: Path) -> None:
    """A steady state that the drill breaks fails it; one that was broken before makes it inconclusive."""
    body = "steady_state: [{name: healthy, command: test ! -e broken}]\nsteps: [{name: a, command: touch broken}]"
    assert run(tmp_path, body).verdict is Verdict.FAILED
    second = run(tmp_path, body)
    assert (second.verdict, second.steps["1"].started) == (Verdict.INCONCLUSIVE, None)


def test_notifications_change_no_verdict(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Start, step, abort and verdict are sent; a receiver that is gone is a deviation, and its URL is not recorded."""
    body = "notify: env:HOOK\nsteps: [{name: tell, notify: hello}, {name: a, command: '%s'}]"
    with webhook() as hook:
        monkeypatch.setenv("HOOK", f"{hook.url}/private-path-1234")
        run(tmp_path, body % "false")
    assert [message["event"] for message in hook.bodies] == ["start", "step", "abort", "verdict"]
    result = run(tmp_path, body % "true")
    assert (result.verdict, len(result.deviations)) == (Verdict.PASSED, 1)
    assert "private-path" not in result.records[0].path.read_text()


def test_finding_opens_an_improvement(tmp_path: Path) -> None:
    """A failed drill opens an improvement, and the same drill closes it when it passes."""
    body = "improvements: todo.yaml\nsteps: [{name: runbook exists, command: test -e runbook}]"
    run(tmp_path, body)
    assert "runbook exists" in (tmp_path / "todo.yaml").read_text()
    (tmp_path / "runbook").touch()
    assert run(tmp_path, body).records[0].head in (tmp_path / "todo.yaml").read_text()


def test_full_disk_stops_the_drill(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """No step runs unrecorded, the rollback still runs, and the record is closed once there is room."""
    body = """
    steps:
    - {name: a, command: touch a, rollback: [{name: undo, command: rm a}]}
    - {name: b, command: touch b}
    """
    write = os.write

    def write_until_full(fd: int, data: bytes) -> int:
        if (tmp_path / "a").exists() and bytes(data).startswith(b'{"data"'):
            write(fd, data[:9])
            raise OSError(errno.ENOSPC, "No space left on device")
        return write(fd, data)

    monkeypatch.setattr(os, "write", write_until_full)
    with pytest.raises(EnvironmentFailure, match=r"has no verdict.*No space left"):
        run(tmp_path, body)
    assert not list(tmp_path.glob("?"))
    (checkpoint,) = Checkpoint.all()
    assert not recovery.recover(checkpoint, print).remains
    (result,) = drill_record.load(checkpoint.out)
    assert (result.end.status, result.verdict, result.intact) == (
        "recovered",
        Verdict.INCONCLUSIVE,
        True,
    )
