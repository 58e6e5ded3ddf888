"""A process that gets a signal to end first takes back what it began, and no further signal stops that."""

from __future__ import annotations

import os
import signal
import sys
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.runtime.signals import Interruption
from pytest_k8sha.core.wait import eventually
from tests.child import heeding

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

ALL = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)

HEAD = """
import sys
from pathlib import Path
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.runtime.signals import Interruption
from pytest_k8sha.core.wait import eventually

def until(name):
    eventually(Path(name).exists, timeout=100, interval=0.01)
"""

BEGINS = """
with Interruption():
    try:
        Path("begun").touch()
        until("enough")
    finally:
        Path("ending").touch()
        until("let-go")
        Path("undone").touch()
"""

STOPS = """
import threading
stopped = threading.Event()
with Interruption(stopped=stopped):
    Path("begun").touch()
    sys.exit(not stopped.wait(60))
"""

SIGNALLED_AT_SHUTDOWN = """
import os, signal

class Late:
    def __del__(self, kill=os.kill, pid=os.getpid(), number=signal.SIGTERM):
        kill(pid, number)

late = Late()
try:
    with Interruption():
        raise KeyboardInterrupt
except KeyboardInterrupt:
    sys.exit(130)
"""

SIGNALLED_AT_START = """
import signal
watch = processes.Watchdog.watch

def watch_after_signal(watchdog, pid):
    watch(watchdog, pid)
    until("begun")
    signal.raise_signal({number})

processes.Watchdog.watch = watch_after_signal
code, interrupted = processes.interactive([sys.executable, 'program'])
sys.exit(0 if interrupted and Path("undone").exists() else 1)
"""

HELPED = """
with Interruption() as told:
    told.hold()
    processes.run([sys.executable, "program"], timeout=60)
    Path("undone").touch()
"""


class Child:
    """A program in a group of its own, as a terminal has it."""

    def __init__(self, folder: Path, text: str) -> None:
        self.folder = folder
        self.log = folder / "log"
        self.program = processes.start(
            [sys.executable, "-c", HEAD + text], log=self.log, cwd=folder, detached=True
        )

    def reaches(self, name: str) -> None:
        eventually(
            (self.folder / name).exists, what=f"{name} is there: {self.log.read_text()}", timeout=60
        )

    def goes_on(self, name: str) -> None:
        (self.folder / name).touch()

    def ends(self) -> int | None:
        return self.program.wait(60)


@pytest.mark.parametrize("number", ALL)
def test_only_the_first_is_heeded(tmp_path: Path, number: signal.Signals) -> None:
    """The first of any kind interrupts; further ones of every kind do not cut short what is taken back, and who presses
    Ctrl-C again is told what does."""
    with heeding(signal.SIGHUP):
        child = Child(tmp_path, BEGINS)
    child.reaches("begun")
    child.program.signal(number)
    child.reaches("ending")
    for further in ALL:
        child.program.signal(further)
    eventually(
        lambda: f"`kill -9 {child.program.pid}`" in child.log.read_text(),
        what="the way is told",
        timeout=60,
    )
    child.goes_on("let-go")
    assert child.ends() not in {0, None}
    assert "KeyboardInterrupt" in child.log.read_text()
    assert (tmp_path / "undone").exists()


@pytest.mark.parametrize("number", ALL)
def test_no_package_is_left_half_loaded(tmp_path: Path, number: signal.Signals) -> None:
    """An interruption in the middle of an import waits for its end: what is taken back may need that package, and
    Python cannot load it again."""
    (tmp_path / "slow").mkdir()
    (tmp_path / "slow" / "part.py").touch()
    (tmp_path / "slow" / "__init__.py").write_text(
        f"{HEAD}import slow.part\nPath('begun').touch()\nuntil('enough')"
    )
    text = "import slow\n        until('never')\n    except KeyboardInterrupt:\n        import slow\n        slow.part"
    with heeding(signal.SIGHUP):
        child = Child(tmp_path, f"with Interruption(repeats=True):\n    try:\n        {text}")
    child.reaches("begun")
    child.program.signal(number)
    child.goes_on("enough")
    assert child.ends() == 0, child.log.read_text()


def test_an_import_without_end_is_interrupted(tmp_path: Path) -> None:
    """No thread has to wait for a module that waits itself."""
    (tmp_path / "slow.py").write_text(f"{HEAD}Path('begun').touch()\nuntil('never')")
    text = "from pytest_k8sha.core.runtime import signals\n"
    text += "signals.LOADING = 0.2\nwith Interruption():\n    import slow"
    with heeding(signal.SIGHUP):
        child = Child(tmp_path, text)
    child.reaches("begun")
    child.program.signal(signal.SIGINT)
    assert child.ends() not in {0, None}
    assert "KeyboardInterrupt" in child.log.read_text()


def test_a_run_under_nohup_outlives_its_terminal(tmp_path: Path) -> None:
    """A run under `nohup` outlives its terminal."""
    with heeding(signal.SIGHUP, ignored=True):
        child = Child(tmp_path, BEGINS)
    child.reaches("begun")
    child.program.signal(signal.SIGHUP)
    child.goes_on("enough")
    child.goes_on("let-go")
    assert child.ends() == 0


@pytest.mark.parametrize("send", [signal.SIGINT, signal.SIGHUP])
def test_helpers_are_out_of_reach_of_the_terminal(tmp_path: Path, send: signal.Signals) -> None:
    """A Ctrl-C goes to every process of the terminal's group: `kind delete cluster` would end by it."""
    (tmp_path / "program").write_text(f"{HEAD}Path('ending').touch()\nuntil('let-go')")
    with heeding(signal.SIGHUP):
        child = Child(tmp_path, HELPED)
    child.reaches("ending")
    os.killpg(child.program.pid, send)
    child.goes_on("let-go")
    assert child.ends() == 0, child.log.read_text()
    assert (tmp_path / "undone").exists()


@pytest.mark.parametrize("number", ALL)
@pytest.mark.parametrize("reach", [os.kill, os.killpg])
def test_a_signalled_parent_lets_its_program_end(
    tmp_path: Path, number: signal.Signals, reach: Callable[[int, int], None]
) -> None:
    """Whether the signal goes to the one that waits or, as when a terminal is closed, to both: the program takes back
    what it began, and its code is returned."""
    # It ends while it still heeds signals: the last one is passed on when the one that waits gets round to it.
    ending = (
        BEGINS.replace("finally:", "except KeyboardInterrupt:") + "        import os; os._exit(7)"
    )
    (tmp_path / "program").write_text(HEAD + ending)
    with heeding(signal.SIGHUP):
        child = Child(
            tmp_path,
            "code, told = processes.interactive([sys.executable, 'program'])\nsys.exit(code + told)",
        )
    child.reaches("begun")
    reach(child.program.pid, number)
    child.reaches("ending")
    reach(child.program.pid, number)
    child.goes_on("let-go")
    assert child.ends() == 8, child.log.read_text()
    assert (tmp_path / "undone").exists()


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_during_the_start_of_a_program_is_forwarded(tmp_path, number):
    """On a busy machine, the program can run for a while before its parent continues."""
    (tmp_path / "program").write_text(HEAD + BEGINS)
    (tmp_path / "let-go").touch()

    child = Child(tmp_path, SIGNALLED_AT_START.format(number=int(number)))

    assert child.ends() == 0, child.log.read_text()


@pytest.mark.parametrize("number", ALL)
def test_what_runs_until_it_is_interrupted_cleans_up(
    tmp_path: Path, number: signal.Signals
) -> None:
    """`k8sha failover gate` and `example`, also when their terminal is closed."""
    with heeding(signal.SIGHUP):
        child = Child(tmp_path, STOPS)
    child.reaches("begun")
    child.program.signal(number)
    assert child.ends() == 0, child.log.read_text()


def test_what_others_handle_is_theirs() -> None:
    """Earlier handlers stay, and all is given back."""
    mine = signal.signal(signal.SIGTERM, lambda *_: None)
    try:
        there = [signal.getsignal(number) for number in ALL]
        with Interruption():
            assert signal.getsignal(signal.SIGTERM) is there[1]
            assert signal.getsignal(signal.SIGINT) is not there[0]
        assert [signal.getsignal(number) for number in ALL] == there
    finally:
        signal.signal(signal.SIGTERM, mine)


def test_a_signal_during_shutdown_keeps_the_exit_code(tmp_path: Path) -> None:
    """A supervisor's second SIGTERM may arrive after Python has removed the handlers."""
    assert Child(tmp_path, SIGNALLED_AT_SHUTDOWN).ends() == 130
