"""How a process is known again."""

from __future__ import annotations

import json
import os
import sys
from pathlib import Path

import psutil
import pytest

from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.runtime.processes import ProcessId

WAIT = "import signal; signal.pause()"


@pytest.mark.skipif(
    not sys.platform.startswith("linux"), reason="elsewhere a process is known by the time of day"
)
def test_a_clock_that_is_set_makes_no_process_another(monkeypatch: pytest.MonkeyPatch) -> None:
    """The kernel tells the system's start in whole seconds of the time of day: a clock that is corrected by a little
    may move it by one, and clusters would count as ended then, and end."""
    running = processes.start([sys.executable, "-c", WAIT], die_with_parent=True)
    try:
        before = psutil.Process(running.pid).create_time()
        start = psutil.boot_time()
        monkeypatch.setattr(psutil._pslinux, "boot_time", lambda: start + 1)
        assert psutil.Process(running.pid).create_time() == pytest.approx(before + 1)
        assert running.id.alive
        assert ProcessId.of(running.pid) == running.id
    finally:
        running.end(5)
    assert not running.id.alive


def test_another_process_with_the_number_is_another() -> None:
    """The number alone is no identity: nothing is sent to a process that began at another moment."""
    own = ProcessId.own()
    other = ProcessId(own.pid, own.created - 0.01)
    assert own.alive
    assert not other.alive
    assert not other.signal(9)


def test_a_name_with_brackets_is_read(tmp_path: Path) -> None:
    """Programs may be called anything; the kernel writes the name between brackets and escapes nothing."""
    program = tmp_path / "a) 1 (b"
    program.symlink_to(Path(sys.executable).resolve())
    running = processes.start([program, "-c", WAIT], die_with_parent=True)
    try:
        assert running.id.created >= ProcessId.own().created
    finally:
        running.end(5)


FIRST = """
import json, os, threading
from pytest_k8sha.core.runtime import processes
processes.raise_priority()
told = {"nice": os.getpriority(os.PRIO_PROCESS, 0), "group": open("/proc/self/autogroup").read()}
later = threading.Thread(target=lambda: told.update(later=os.sched_getscheduler(0)))
later.start()
later.join()
print(json.dumps(told))
"""


@pytest.mark.skipif(
    not Path("/proc/self/autogroup").exists(), reason="sessions do not share processors here"
)
def test_a_probe_has_priority_over_other_sessions() -> None:
    """A nice value alone counts within a session, and each probe has one of its own. What it starts is ordinary:
    threads with much to do would keep the machine from all other processes."""
    done = processes.run(["setsid", "--wait", sys.executable, "-c", FIRST], timeout=60)
    message = json.loads(done.stdout)
    assert message["later"] == os.SCHED_OTHER
    if message["nice"] != -10:
        pytest.skip("this user may not go first")
    assert "nice -10" in message["group"]
