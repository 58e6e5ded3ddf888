"""Kills a program whose parent has died, and the processes that it started. `core.runtime.processes.Watchdog` runs this
module.

    python -m pytest_k8sha.core.runtime.watchdog PID CREATED

A descendant with a session of its own is left alone. It is a daemon, such as a database that a drill has started, or it
watches its parent itself, as the supervisor of a local cluster does.
"""

from __future__ import annotations

import os
import sys
from contextlib import suppress

import psutil

from pytest_k8sha.core.runtime.processes import ProcessId


def kill(program: ProcessId) -> None:
    """Kills a program, and the processes of its session that descend from it."""
    if ProcessId.of(program.pid) not in {program, None}:
        return  # another process has its id now

    stopped: list[psutil.Process] = []
    with suppress(psutil.Error, OSError):
        _stop(psutil.Process(program.pid), os.getsid(program.pid), stopped)

    # If it leads a session, this finds the members whose parent has exited.
    for process in psutil.process_iter():
        _stop(process, program.pid, stopped)

    for process in stopped:
        with suppress(psutil.Error):
            process.kill()


def _stop(process: psutil.Process, session: int, stopped: list[psutil.Process]) -> None:
    """Suspends a process and its descendants in this session, and adds them to ``stopped``.

    Each is suspended before its children are listed, so that no new one is missed.
    """
    with suppress(psutil.Error, OSError):
        if process.pid and os.getsid(process.pid) == session and process not in stopped:
            process.suspend()
            stopped.append(process)
            for child in process.children():
                _stop(child, session, stopped)


if __name__ == "__main__":
    kill(ProcessId(int(sys.argv[1]), float(sys.argv[2])))
