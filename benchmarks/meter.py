"""Installs releases of the project side by side, and measures the time and memory of commands."""

from __future__ import annotations

import json
import os
import sys
import tarfile
import tempfile
from contextlib import suppress
from dataclasses import astuple, dataclass
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING

import psutil

from pytest_k8sha.core import clock
from pytest_k8sha.core.runtime import processes

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

ROOT = Path(__file__).parents[1]
TIMEOUT = 3600
METER = """
import contextlib, ctypes, json, os, resource, sys, time
if sys.platform == "linux":
    ctypes.CDLL(None).prctl(36, 1)  # PR_SET_CHILD_SUBREAPER: the CPU time of orphaned processes counts too
start = time.monotonic()
status = os.waitpid(os.posix_spawnp(sys.argv[2], sys.argv[2:], os.environ), 0)[1]
wall = time.monotonic() - start
with contextlib.suppress(ChildProcessError):
    while time.monotonic() - start < wall + 5:
        os.waitpid(-1, os.WNOHANG)
        time.sleep(0.002)
with open(sys.argv[1], "w") as file:
    json.dump([os.waitstatus_to_exitcode(status), wall, sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])], file)
"""


@dataclass(frozen=True)
class Cost:
    """Seconds of wall time, CPU seconds of all processes, and the peak sum of the Python processes' resident sets."""

    wall: float
    cpu: float
    megabytes: float = 0
    wall_until_text: float = 0
    """Seconds until the command had printed the text that `measure` looked for."""

    def __add__(self, other: Cost) -> Cost:
        return Cost(
            self.wall + other.wall, self.cpu + other.cpu, max(self.megabytes, other.megabytes)
        )

    @classmethod
    def median(cls, costs: Sequence[Cost]) -> Cost:
        columns = zip(*map(astuple, costs), strict=True)
        return cls(*map(median, columns))


def environment(**variables: str | Path) -> dict[str, str]:
    hidden = {"PYTHONPATH", "PYTHONDONTWRITEBYTECODE", "PYTEST_ADDOPTS", "KUBECONFIG"}
    return {
        name: str(value)
        for name, value in (os.environ | variables).items()
        if name not in hidden - {*variables}
    }


def measure(
    argv: Sequence[str | Path],
    cwd: Path,
    *,
    env: Mapping[str, str] | None = None,
    codes: Sequence[int] = (0, 1),
    text: str = "",
) -> Cost:
    """Runs a command, and exits with its output if it ends with another exit code than ``codes``.

    Also measures when ``text`` appears in its output, to a quarter of a second.
    """
    with tempfile.TemporaryDirectory() as folder:
        result, log, deadline, peak = (
            Path(folder, "result"),
            Path(folder, "log"),
            clock.Deadline(TIMEOUT),
            0,
        )
        meter = [sys.executable, "-S", "-c", METER, result, *argv]
        program = processes.start(
            meter, log=log, cwd=cwd, env=env or environment(), die_with_parent=True
        )
        text_seen_at = None
        try:
            while program.wait(0.25) is None and not deadline.passed:
                if text and text_seen_at is None and text in log.read_text(errors="replace"):
                    text_seen_at = deadline.spent
                peak = max(peak, _python_memory(program.pid))
        finally:
            program.end(5)
        code, wall, cpu = json.loads(result.read_text()) if result.exists() else (None, 0, 0)
        if code not in codes:
            sys.exit(
                f"{' '.join(map(str, argv))[:300]} ended with {code}:\n{log.read_text()[-4000:]}"
            )
    return Cost(wall, cpu, peak / 1e6, min(text_seen_at or wall, wall))


def _python_memory(pid: int) -> int:
    total, python = 0, psutil.Process().exe()
    with suppress(psutil.Error):
        for process in psutil.Process(pid).children(recursive=True):
            with suppress(psutil.Error):
                total += process.memory_info().rss if process.exe() == python else 0
    return total


@dataclass(frozen=True)
class Release:
    """A commit, installed as users install it: from a wheel, with bytecode, and without development tools."""

    commit: str
    folder: Path

    @classmethod
    def install(cls, revision: str, work: Path) -> Release:
        commit = processes.run(
            ["git", "rev-parse", "--short=8", revision], cwd=ROOT, timeout=60
        ).stdout.strip()
        release = cls(commit, work / commit)
        if not (release.bin / "k8sha").exists():
            release.folder.mkdir(parents=True, exist_ok=True)
            archive, uv = release.folder / "source.tar", [sys.executable, "-m", "uv", "--quiet"]
            processes.run(["git", "archive", f"--output={archive}", commit], cwd=ROOT, timeout=120)
            with tarfile.open(archive) as files:
                files.extractall(release.source, filter="data")
            processes.run(
                [*uv, "venv", "--clear", f"--python={sys.executable}", release.bin.parent],
                timeout=120,
            )
            install = ["pip", "install", "--compile-bytecode", f"--python={release.bin / 'python'}"]
            processes.run([*uv, *install, f"{release.source}[xdist]"], timeout=900)
        return release

    @property
    def source(self) -> Path:
        return self.folder / "source"

    @property
    def bin(self) -> Path:
        return self.folder / "venv" / "bin"

    def k8sha(self, *arguments: str | Path, text: str = "") -> Cost:
        """Runs the command in the release's folder, with a state folder of its own."""
        return measure(
            [self.bin / "k8sha", *arguments],
            self.folder,
            env=environment(K8SHA_STATE=self.folder / "state"),
            text=text,
        )
