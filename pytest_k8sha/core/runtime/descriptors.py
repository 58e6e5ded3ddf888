"""Waits until sockets or files can be read, however many files the process has open."""

from __future__ import annotations

import errno
import os
import select
from collections.abc import Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from _typeshed import FileDescriptorLike

_FD_SETSIZE = 1024
"""select(2) rejects a descriptor with this number or a higher one."""


def readable(
    files: Sequence[FileDescriptorLike], timeout: float | None = None
) -> list[FileDescriptorLike]:
    """Returns the files that have data or have ended, after at most ``timeout`` seconds.

    Raises `OSError` if one of them is closed.
    """
    by_number = {file if isinstance(file, int) else file.fileno(): file for file in files}
    if min(by_number) < 0:
        raise OSError(errno.EBADF, os.strerror(errno.EBADF))

    # Where both work, select is better: poll rounds up to milliseconds, and fails for a terminal on macOS.
    if max(by_number) < _FD_SETSIZE:
        numbers, _, _ = select.select(list(by_number), [], [], timeout)  # noqa: TID251 - the one place
        return [by_number[number] for number in numbers]

    poll = select.poll()
    for number in by_number:
        poll.register(number, select.POLLIN)

    events = poll.poll(None if timeout is None else timeout * 1000)
    return [by_number[number] for number, _ in events]
