"""`k8sha drill run` and `pytest drills/` as processes, on a web server of the test and without a cluster."""

from __future__ import annotations

import os
import pty
import signal
import subprocess  # noqa: TID251 - the product's helper gives no program a terminal of its own
import sys
import threading
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime import descriptors, processes
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.drills.continuity import drill_record
from tests.child import LIGHT
from tests.drill_files import drill_file
from tests.integration.helpers.commands import COMMAND, Home

COMMAND_TIMEOUT = 180.0
BREAK = "{name: break, command: rm up, event: fault, rollback: [{name: mend, command: touch up}]}"


@pytest.fixture
def home(tmp_path: Path) -> Home:
    return Home(tmp_path)


@pytest.fixture
def service(home: Home) -> Iterator[str]:
    """The head of a drill whose service answers as long as the file ``up`` exists."""
    (home.work / "up").touch()
    with ThreadingHTTPServer(
        ("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=str(home.work))
    ) as server:
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        probe = f"{{url: 'http://127.0.0.1:{server.server_port}/up', timeout: 1s}}"
        yield f"impact: disrupt\nobjectives: {{rto: 10m, stable: 1s}}\nprobe: {probe}\n"
        server.shutdown()


def result_of(home: Home) -> drill_record.DrillResult:
    (result,) = drill_record.load(*home.work.glob("k8sha-out/drills/*"))
    return result


def test_live_view_takes_an_answer(home: Home, service: str) -> None:
    """A terminal shows the outage, the rest of the RTO and the question, and takes answer and name."""
    ask = "{name: ask, manual: {question: 'Repair [bold]?', expect: yes}}"
    path = drill_file(
        home.work, f"{service}steps: [{BREAK}, {ask}, {{name: repair, command: touch up}}]"
    )
    (screen, terminal), output = pty.openpty(), bytearray()

    def shows(*texts: str) -> bool:
        with suppress(OSError):
            while descriptors.readable([screen], 0):
                output.extend(os.read(screen, 65536))
        return all(text.encode() in output for text in texts)

    env, argv = {**home.env, "TERM": "xterm", "LINES": "40"}, [*COMMAND, "drill", "run", str(path)]
    with subprocess.Popen(
        argv, stdin=terminal, stdout=terminal, stderr=terminal, env=env, cwd=home.work
    ) as drill:
        try:
            expected = (
                "next manual step: 2 Repair [bold]?",
                "since the fault",
                " left",
                "DOWN",
                "answer>",
            )
            eventually(
                lambda: shows(*expected),
                timeout=COMMAND_TIMEOUT,
                growth=1.0,
                describe=lambda _: str(output[-3000:]),
            )
            os.write(screen, "yex\x7fs\n李伟\n".encode())
            eventually(
                lambda: shows() and drill.poll() is not None, timeout=COMMAND_TIMEOUT, growth=1.0
            )
        finally:
            drill.kill()
            os.close(screen)
            os.close(terminal)
    result = result_of(home)
    assert (drill.returncode, result.steps["2"].answer, result.steps["2"].answered_by) == (
        0,
        "yes",
        "李伟",
    )
    assert result.objectives["rto"].lo


def test_abort_condition_rolls_back(home: Home, service: str) -> None:
    """The abort condition ends a command that hangs, and the rollback repairs the service."""
    steps = f"steps: [{BREAK}, {{name: hang, command: sleep 500}}]"
    outcome = home.json(
        "drill", "run", drill_file(home.work, f"{service}abort: downtime > 1s over 1m\n{steps}")
    )
    assert (outcome["status"], outcome["verdict"], outcome["objectives"]["rto"]["hi"]) == (
        "aborted",
        "inconclusive",
        None,
    )
    assert "abort condition holds" in outcome["reason"]
    assert (home.work / "up").exists()


def test_late_repair_misses_the_rto(home: Home, service: str) -> None:
    """A recovery after the RTO is still measured, and is one finding."""
    late = "{name: late, wait: 3s}, {name: repair, command: touch up}, {name: back, wait: recovery}"
    head = service.replace("10m, stable: 1s", "100ms, stable: 3s")
    outcome = home.json("drill", "run", drill_file(home.work, f"{head}steps: [{BREAK}, {late}]"))
    assert (outcome["verdict"], [finding["subject"] for finding in outcome["findings"]]) == (
        "failed",
        ["rto"],
    )
    assert outcome["objectives"]["rto"]["hi"] > 3


def test_fault_without_effect_does_not_pass(home: Home, service: str) -> None:
    """A command that breaks nothing shows no recovery."""
    steps = "steps: [{name: break, command: 'true', event: fault, timeout: 2s}]"
    outcome = home.json(
        "drill",
        "run",
        drill_file(home.work, service.replace("timeout: 1s", "timeout: 30s") + steps),
    )
    assert outcome["verdict"] == outcome["objectives"]["rto"]["verdict"] == "inconclusive"


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
def test_interrupted_drill(home: Home, number: signal.Signals) -> None:
    """SIGTERM rolls back at once. After SIGKILL, --resume rolls back and continues the record, without step 1."""
    body = """
    steps:
    - {name: once, command: mkdir once}
    - {name: change, command: mkdir change, rollback: [{name: undo, command: rmdir change}]}
    - {name: hang the first time, command: [sh, -c, 'test -e hung || { touch hung; exec sleep 500; }']}
    """
    path = drill_file(home.work, body)
    drill = home.start("drill", "run", path)
    try:
        eventually((home.work / "hung").exists, timeout=COMMAND_TIMEOUT)
    finally:
        drill.signal(number)
        code = drill.wait(COMMAND_TIMEOUT)
    if number is signal.SIGTERM:
        assert (code, result_of(home).end.status, (home.work / "change").exists()) == (
            130,
            "aborted",
            False,
        )
        return
    assert result_of(home).end.status == "crashed"
    assert "add --resume" in home.run("drill", "run", path).stderr
    resumed = home.run("drill", "run", path, "--resume")
    assert (result_of(home).verdict, result_of(home).resumed) == (Verdict.PASSED, True), (
        resumed.stderr
    )
    assert not list(home.state.glob("*/*"))


def test_pytest_runs_drills_that_are_named(home: Home) -> None:
    """`pytest drills/` gives each drill its verdict, a skipped test verifies nothing, and `pytest .` runs no drill."""
    drills = home.work / "drills"
    for name in ("passes", "fails", "skips"):
        drill_file(drills, f"steps: [{{name: a, verify: 'service.py::test_{name}'}}]", name)
    drill_file(drills, "steps: [{name: a, manual: {question: b}}]", "manual")
    tests = "def test_passes(): pass\ndef test_fails(): assert 1 == 2\ndef test_skips(): pytest.skip('no service')"
    (drills / "service.py").write_text(f"import pytest\n{tests}\n")
    run = partial(processes.run, timeout=COMMAND_TIMEOUT, env=home.env, cwd=home.work, check=False)
    assert (
        run([sys.executable, "-m", "pytest", *LIGHT, "."]).code
        == pytest.ExitCode.NO_TESTS_COLLECTED
    )
    output = run([sys.executable, "-m", "pytest", *LIGHT, "drills/"]).stdout
    assert "1 failed, 1 passed, 1 skipped, 1 inconclusive" in output
    assert "failed: step 1 (a): service.py::test_fails: assert 1 == 2" in output
    assert "inconclusive: step 1 (a): service.py::test_skips: not evaluated" in output
