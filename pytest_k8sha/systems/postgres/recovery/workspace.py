"""The private folder of one recovery, and the limits on its time and disk space."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from pytest_k8sha.core import clock
from pytest_k8sha.core.durations import text_of
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety.free_text import redact_text

_MIB = 2**20
_RESERVE = 256 * _MIB
"""The free space below which a recovery stops, so that it does not fill the disk."""

_LARGER_DISK = "set `postgres.workdir` to a folder on a larger disk"


class Workspace:
    """``check_abort`` is called at least once a second, and stops the recovery by raising an error."""

    def __init__(self, folder: Path, timeout: float, check_abort: Callable[[], None]) -> None:
        self.folder = folder
        self.data = folder / "data"
        self.tablespaces = folder / "tablespaces"
        self.wal = folder / "wal"
        self._timeout = timeout
        self._deadline = clock.Deadline(timeout)
        self._check_abort = check_abort

        for path in (self.data, self.tablespaces, self.wal):
            path.mkdir(mode=0o700)

    def require_space(self, size: int) -> None:
        """Raises `Inconclusive` unless a backup of this size fits."""
        free = shutil.disk_usage(self.folder).free
        needed = size + _RESERVE
        if needed > free:
            raise Inconclusive(
                f"the recovery needs at least {needed // _MIB} MiB, "
                f"and {self.folder.parent} has {free // _MIB} MiB free",
                remedy=_LARGER_DISK,
            )

    def check_limits(self) -> None:
        """Raises `Inconclusive` if the time or the disk space is used up."""
        self._check_abort()
        if self._deadline.passed:
            problem = f"the recovery did not end within {text_of(self._timeout)}"
            raise Inconclusive(problem, remedy="raise `takes` in the restore plan")

        if shutil.disk_usage(self.folder).free < _RESERVE:
            problem = f"{self.folder.parent} has less than {_RESERVE // _MIB} MiB free"
            raise Inconclusive(problem, remedy=_LARGER_DISK)

    def cancel(self) -> None:
        """Stops the work of other threads at their next call of `check_limits`."""
        self._deadline = clock.Deadline(0)

    def run(
        self, argv: Sequence[str | Path], env: Mapping[str, str], cwd: Path | None = None
    ) -> processes.Completed:
        """Runs a program within the limits. The caller judges its exit code."""
        result = processes.run(
            argv,
            timeout=self._timeout + 5,  # `check_limits` ends it earlier, with a remedy
            env={**env, "TMPDIR": str(self.folder)},
            cwd=cwd,
            check=False,
            whole=True,
            die_with_parent=True,
            watch=lambda _: self.check_limits(),
        )

        # A program that failed on a full disk, or was killed, says nothing about the backup.
        self.check_limits()
        if result.code < 0:
            raise Inconclusive(f"{Path(argv[0]).name} was killed by signal {-result.code}")
        return result


def require_program(name: str, package: str) -> None:
    """Raises `NotEvaluated` if a program is not on PATH."""
    if not shutil.which(name):
        raise NotEvaluated(f"{name} is not on PATH", remedy=f"install the package {package}")


def describe_exit(program: str, result: processes.Completed) -> str:
    """Says how a program failed, without the keys or data that its output may have."""
    lines = [line for line in result.stderr.splitlines() if line and "WARN" not in line]
    message = redact_text(lines[0]) if lines else ""
    summary = f"{program} exited with code {result.code}"
    return f"{summary} ({message})" if message else summary
