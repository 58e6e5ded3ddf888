"""Starts and stops the process that sends the requests of a probe (`experiments.probes.sender`)."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.runtime import processes

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.core.safety.journal import Journal


class SenderProcess:
    """Sends the requests that ``order`` describes. ``folder`` gets its files, and ``journal`` records it."""

    problem = ""
    mistake = None
    """As for `FunctionSender`, which alone has these."""

    def __init__(self, order: Mapping[str, Any], folder: Path, journal: Journal | None) -> None:
        order_file = folder / "order.json"
        order_file.touch(mode=0o600)  # headers may carry credentials
        order_file.write_text(json.dumps(order))
        self._log = folder / "log"
        self._journal = journal

        # The journal entry comes first, so that a crash cannot leave a process that nothing records.
        self._entry = journal.intent("process", place=str(folder), role="probe") if journal else 0
        module = "pytest_k8sha.experiments.probes.sender"
        read_end, self._pipe = os.pipe()
        try:
            self._program = processes.start(
                [sys.executable, "-m", module, order_file, str(read_end)],
                log=self._log,
                # Ctrl-C goes to the test only; the pipe closes when the parent exits.
                detached=True,
                pass_fds=[read_end],
            )
        finally:
            os.close(read_end)

        if journal:
            journal.made(self._entry, pid=self._program.pid, created=self._program.id.created)

    @property
    def exit_reason(self) -> str:
        """The exit code and the last line of the log; empty while it runs."""
        if self._program.code is None:
            return ""

        log = self._log.read_text(errors="replace") if self._log.exists() else ""
        return "; ".join([f"exit code {self._program.code}", *log.strip().splitlines()[-1:]])

    def halt(self) -> None:
        os.write(self._pipe, b"stop")

    def end(self, timeout: float) -> None:
        """Waits for the halted process to exit, and ends it after ``timeout`` seconds."""
        try:
            if self._program.wait(timeout) is None:
                self._program.end(grace=1.0)
        finally:
            os.close(self._pipe)

        if self._journal:
            self._journal.gone([self._entry])
