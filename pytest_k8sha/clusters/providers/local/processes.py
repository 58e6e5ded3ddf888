"""The programs that a supervisor runs, one object each."""

from __future__ import annotations

import asyncio
import os
import signal
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.runtime import processes

_PAUSES = (0.5, 1.0, 2.0, 4.0, 8.0)
"""Seconds before a program that ended by itself is started again: the kubelet does the same for a static pod. It is
needed: a controller manager that loses its lease ends, and expects to come back."""


@dataclass
class Child:
    """One program: its desired state and its actual state."""

    component: str
    member: int
    argv: list[str]
    log: str
    env: dict[str, str] = field(default_factory=dict)
    hostname: str = ""
    name: str = ""
    program: processes.Program | None = None
    wanted: bool = False
    frozen: bool = False
    ends: list[int] = field(default_factory=list)
    """The exit codes of the runs that ended by themselves."""
    restart: clock.Deadline | None = None
    killed: tuple[float, float] | None = None
    """The moments before and after the last SIGKILL, on the monotonic clock."""

    @property
    def running(self) -> bool:
        return self.program is not None and self.program.code is None

    def start(self) -> None:
        """Starts the program unless it runs."""
        self.wanted = True
        self.frozen = False
        self.restart = None
        if self.running:
            return

        env = {
            key: os.environ[key] for key in ("PATH", "LANG", "SSL_CERT_FILE") if key in os.environ
        }
        env |= {"GOGC": "250", **self.env}  # their heaps are small, so Go would collect very often
        log = Path(self.log)
        hostname = self.hostname or None
        self.program = processes.start(
            self.argv,
            log=log,
            env=env,
            cwd=log.parent,
            die_with_parent=True,
            detached=True,
            hostname=hostname,
        )

    def look(self) -> bool:
        """Records an unexpected exit, and restarts the process after a backoff. Returns whether it has exited."""
        if not self.wanted or self.running:
            return False
        if self.restart is None and self.program is not None:
            self.ends.append(self.program.code or 0)
            self.frozen = False
            self.restart = clock.Deadline(_PAUSES[min(len(self.ends), len(_PAUSES)) - 1])
            return True
        if self.restart is not None and self.restart.passed:
            self.start()
        return False

    def signal(self, number: int) -> None:
        if self.program is not None:
            self.program.signal(number)

    def freeze(self) -> None:
        if not self.running:
            raise UsageError("the program is not running, so it cannot be frozen", value=self.name)
        self.signal(signal.SIGSTOP)
        self.frozen = True

    def thaw(self) -> None:
        self.signal(signal.SIGCONT)
        self.frozen = False

    async def end(self, grace: float) -> None:
        """SIGTERM, SIGKILL after ``grace`` seconds (0: at once); the program stays down."""
        self.wanted = False
        self.restart = None
        if grace > 0:
            self.signal(signal.SIGTERM)
            self.signal(signal.SIGCONT)
            await self._gone(grace)

        before = clock.now()
        self.signal(signal.SIGKILL)
        self.killed = before, clock.now()
        await self._gone(5.0)
        self.frozen = False

    async def _gone(self, seconds: float) -> None:
        deadline = clock.Deadline(seconds)
        while self.running and not deadline.passed:
            await asyncio.sleep(0.01)

    def as_dict(self) -> dict[str, Any]:
        if not self.wanted:
            state = "stopped"
        elif self.frozen:
            state = "frozen"
        elif self.running:
            state = "running"
        else:
            state = "failed"

        program = self.program
        pid = None
        created = None
        if program and self.running:
            pid = program.pid
            created = program.id.created

        return {
            "name": self.name,
            "component": self.component,
            "member": self.member,
            "state": state,
            "argv": self.argv,
            "pid": pid,
            "created": created,
            "ends": self.ends,
            "killed": self.killed,
            "own_hostname": program is not None and program.hostname is not None,
        }
