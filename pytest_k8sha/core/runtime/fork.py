"""Runs a function in a child process that inherits the imported modules. Only `core.runtime.processes` uses it."""

from __future__ import annotations

import atexit
import gc
import os
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import IO


def start(main: Callable[[], None], *, stdout: int, close: IO[bytes] | None) -> int:
    """Returns the id of a child that closes a file, calls ``main``, and exits as an interpreter does."""
    _flush()
    gc.freeze()  # a collection would write to every object, so that the kernel has to copy its page
    pid = os.fork()
    if pid:
        return pid

    code = 0
    try:
        if close:
            close.close()
        os.dup2(stdout, 1)
        main()
    except SystemExit as end:
        code = end.code if isinstance(end.code, int) else int(end.code is not None)
    except BaseException as error:  # noqa: BLE001 - the child must never return to the parent's code
        code = 130 if isinstance(error, KeyboardInterrupt) else 1
        sys.excepthook(type(error), error, error.__traceback__)
    finally:
        # atexit prints the errors of its functions. Not even Ctrl-C may skip the exit below.
        with suppress(BaseException):
            atexit._run_exitfuncs()  # noqa: SLF001 - as multiprocessing does
            _flush()
        os._exit(code)


def wait(pid: int) -> int:
    """Waits until the child has ended, and returns its exit code."""
    _, status = os.waitpid(pid, 0)
    return os.waitstatus_to_exitcode(status)


def _flush() -> None:
    for stream in filter(None, (sys.stdout, sys.stderr)):
        with suppress(OSError, ValueError):
            stream.flush()
