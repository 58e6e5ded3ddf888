"""Runs a function in a child process that inherits the imported modules. Only `core.processes` uses it."""

from __future__ import annotations

import atexit
import gc
import os
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import IO


class Fork:
    """A child process, like ``Popen``. It closes the file ``close``, calls ``main`` and exits."""

    def __init__(
        self,
        main: Callable[[], None],
        *,
        env: Mapping[str, str] | None,
        cwd: Path | None,
        stdout: int | None,
        close: IO[bytes] | None,
    ) -> None:
        _flush()
        gc.freeze()  # a collection would write to every object, so that the kernel has to copy its page
        self._code: int | None = None
        self.pid = os.fork()
        if self.pid:
            return
        code = 1
        try:
            if close:
                close.close()
            if stdout is not None:
                os.dup2(stdout, 1)
            if env is not None:
                os.environ.clear()
                os.environ.update(env)
            os.chdir(cwd or os.curdir)
            main()
            code = 0
        except SystemExit as end:
            code = end.code if isinstance(end.code, int) else int(end.code is not None)
        except BaseException as error:  # noqa: BLE001 - the child must never return to the parent's code
            sys.excepthook(type(error), error, error.__traceback__)
            code = 130 if isinstance(error, KeyboardInterrupt) else code
        finally:
            with suppress(BaseException):
                atexit._run_exitfuncs()  # noqa: SLF001 - as multiprocessing does
                _flush()
            os._exit(code)

    def send_signal(self, number: int) -> None:
        if self._code is None:
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def wait(self) -> int:
        """Returns the exit code, which is negative for a signal."""
        self._code = os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])
        return self._code


def _flush() -> None:
    for stream in filter(None, (sys.stdout, sys.stderr)):
        with suppress(OSError, ValueError):
            stream.flush()
